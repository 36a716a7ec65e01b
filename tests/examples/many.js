// Replaces the Node example's main.js. Each line "USER CODE" begins a sign-in, and "USER RESULT" reports its end.
import { createInterface } from 'node:readline'
import { Cluster } from './cluster.js'
import { signIn } from './sign-in.js'

const cluster = new Cluster(process.argv[2], process.argv.slice(3))
for await (const line of createInterface({ input: process.stdin })) {
  const [user, code] = line.split(' ')
  signIn(cluster, user, '', { ask: () => code }).catch(error => error.message).then(result => console.log(user, `${result}`))
}
