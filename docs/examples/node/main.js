// Signs users in at a terminal: node main.js shop/shop.pem HOST:PORT...
import { createInterface } from 'node:readline'
import { Cluster } from './cluster.js'
import { signIn } from './sign-in.js'

const [certificate, ...endpoints] = process.argv.slice(2)
if (endpoints.length === 0) {
  console.error('Usage: node main.js CERTIFICATE HOST:PORT...')
  process.exit(2)
}
const cluster = new Cluster(certificate, endpoints)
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
    screen.show(await signIn(cluster, user, ipAddress, screen) ? 'Accepted.' : 'Rejected.')
  } catch (error) {
    screen.show(`Failed: ${error.message}`)
  }
}
