// Takes a user from the first sign-in to a lost phone, at a temporary node: node --test
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { Client } from 'watchword-client'

const SECRET = 'GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ' // from RFC 4226
const FIRST_CODE = '755224'

// Returns a function that runs an operator's command, and the program's client.
async function startNode(t) {
  const cwd = mkdtempSync(join(tmpdir(), 'watchword-'))
  const up = ['up', '--dir', 'cluster', '--nodes', '1', '--no-samples', '--port', process.env.TEST_PORT ?? '7600']
  const node = spawn('watchword', up, { cwd, stdio: ['ignore', 'pipe', 'inherit'] })
  const ended = once(node, 'exit')
  t.after(async () => {
    node.kill()
    await ended
    rmSync(cwd, { recursive: true })
  })
  await new Promise((resolve, reject) => {
    createInterface({ input: node.stdout }).on('line', line => line.includes('Ready.') && resolve())
    ended.then(() => reject(new Error('the node did not start')), reject)
  })

  const watchword = command => execFileSync('watchword', [...command.split(' '), '--profile', 'cluster'], { cwd })
  watchword('application add shop --program --password-checked')
  const client = await Client.open(join(cwd, 'shop'))
  t.after(() => client.close())
  return { watchword, client }
}

test('from a new user to a lost phone', async t => {
  const { watchword, client } = await startNode(t)
  const user = 'alice'
  watchword('user add alice --mail alice@example.org')
  assert.equal((await client.assess({ user })).kind, 'EMAIL_LINK')

  watchword(`token add alice --type hotp --secret ${SECRET}`)
  assert.equal((await client.verify({ user, passcode: FIRST_CODE })).accepted, true)
  assert.equal((await client.verify({ user, passcode: FIRST_CODE })).accepted, false)

  watchword('user lost alice --yes')
  assert.equal((await client.assess({ user })).kind, 'NO_FACTOR')
  assert.equal((await client.requestSetupLink({ user })).granted, false)
})
