// Signs users in at a terminal: node main.js FOLDER
import { createInterface } from 'node:readline'
import { Client } from 'watchword-client'
import { signIn } from './sign-in.js'

if (process.argv.length !== 3) {
  console.error('Usage: node main.js FOLDER')
  process.exit(2)
}
const client = await Client.open(process.argv[2])
const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]()
const screen = {
  show: text => console.log(text),
  async ask(label) {
    process.stdout.write(`${label}: `)
    const { value, done } = await lines.next()
    if (done) process.exit()
    return value
  },
}

for (;;) {
  const user = await screen.ask('Username')
  // Your program checks the password here, and takes the IP address from the user's connection.
  const ipAddress = await screen.ask('IP address')
  try {
    screen.show(await signIn(client, user, ipAddress, screen) ? 'Accepted.' : 'Rejected.')
  } catch (error) {
    screen.show(`Failed: ${error.message}`)
  }
}
