// Adds a new user with an authenticator app and recovery codes: node sign-up.mjs USER
import { createInterface } from 'node:readline/promises'

async function call(method, fields) {
  const response = await fetch(`${process.env.WATCHWORD_URL}/api/v1/${method}`, {
    method: 'POST',
    headers: { Authorization: `Bearer ${process.env.WATCHWORD_KEY}`, 'Content-Type': 'application/json' },
    body: JSON.stringify(fields),
    signal: AbortSignal.timeout(15_000),
  })
  const answer = await response.json()
  if (response.ok) return answer
  const error = new Error(`${answer.reason}: ${answer.message}`)
  error.reason = answer.reason
  throw error
}

async function confirms(tokenId, code) {
  try {
    await call('Administration/ConfirmToken', { tokenId, code })
  } catch (error) {
    if (['CODE_NOT_ACCEPTED', 'INVALID_FIELD'].includes(error.reason)) return false
    throw error
  }
  return true
}

// Call this only while you create the account, and create none if it fails.
async function signUp(userId, terminal) {
  await call('Administration/AddUser', { userId }) // never continue after USER_EXISTS
  const token = await call('Administration/AddToken', { userId, type: 'TOKEN_TYPE_TOTP', pending: true })
  console.log('Show this as a QR code:', token.uri)
  while (!await confirms(token.tokenId, await terminal.question('Code: '))) {
    console.log('That code is wrong.')
  }
  const recovery = await call('Administration/IssueRecoveryCodes', { userId })
  console.log('Save these recovery codes:', ...recovery.codes)
}

const terminal = createInterface({ input: process.stdin, output: process.stdout })
await signUp(process.argv[2], terminal)
terminal.close()
