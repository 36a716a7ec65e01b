// Makes the calls that libraries.py asks for, all at the same time: driver FOLDER [TIMEOUT_MS]
import { createInterface } from 'node:readline'
import { Client } from 'watchword-client'

const report = (id, outcome) => outcome
  .then(result => ({ result }), ({ name, reason, advice, message }) => ({ error: { kind: name, reason, advice, message } }))
  .then(line => console.log(JSON.stringify({ id, ...line })))

const [folder, timeoutMs] = process.argv.slice(2)
const opening = Client.open(folder, timeoutMs && { timeoutMs: Number(timeoutMs) })
await report(0, opening)
for await (const line of createInterface({ input: process.stdin })) {
  const { id, method, fields } = JSON.parse(line)
  fields.session &&= Buffer.from(fields.session, 'base64')
  const outcome = opening.then(client => client[method[0].toLowerCase() + method.slice(1)](fields))
  report(id, method === 'HasQuorum' ? outcome.then(quorum => ({ quorum })) : outcome)
}
