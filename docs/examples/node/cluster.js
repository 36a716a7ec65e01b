import { randomUUID } from 'node:crypto'
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import grpc from '@grpc/grpc-js'
import { fromJSON, loadSync } from '@grpc/proto-loader'
import { Endpoint } from './endpoint.js'

const CALL_MS = 10_000
const ATTEMPT_MS = 2_500
const RETRIED = ['UNAVAILABLE', 'DEADLINE_EXCEEDED', 'ABORTED', 'CANCELLED', 'RESOURCE_EXHAUSTED']
// Asking a second node must not add to an overload. So it takes 20 answers to pay for it, with credit for 100 times.
const HEDGE = { afterMs: 1_000, cost: 20, debtMax: 2_000 }
const options = { keepCase: true, enums: String, longs: Number, defaults: true }
const contract = loadSync(fileURLToPath(new URL('program.proto', import.meta.url)), options)
// The fields of gRPC's standard error details that this file reads.
const errors = fromJSON({
  nested: {
    Status: { fields: { details: { rule: 'repeated', type: 'Detail', id: 3 } } },
    Detail: { fields: { type_url: { type: 'string', id: 1 }, value: { type: 'bytes', id: 2 } } },
    ErrorInfo: { fields: { reason: { type: 'string', id: 1 } } },
    RetryInfo: { fields: { retry_delay: { type: 'Duration', id: 1 } } },
    Duration: { fields: { seconds: { type: 'int64', id: 1 }, nanos: { type: 'int32', id: 2 } } },
  },
}, options)

// Sends each call to a node that answers. Keep one Cluster for the life of the program.
export class Cluster {
  // `certificate` is a path such as shop/shop.pem. Its key and ca.pem are beside it.
  constructor(certificate, endpoints) {
    this.endpoints = endpoints.map(address => new Endpoint(address, certificate))
    this.preferred = this.debt = 0
    this.file = join(dirname(certificate), 'client.incarnation')
    this.newest = parseIncarnation(existsSync(this.file) ? readFileSync(this.file, 'ascii').trim() : undefined)
    if (!this.newest.counter) throw new Error(`${this.file} does not name an incarnation`)
  }

  // Rules 1 and 2: every attempt sends the same request, and has a deadline.
  call(service, method, request) {
    const definition = contract[`watchword.v1.${service}`][method]
    const [first, count, end] = [this.preferred, this.endpoints.length, performance.now() + CALL_MS]
    let newest = -1, isOver = false, timer
    return new Promise((resolve, reject) => {
      const next = () => attempt(++newest).catch(reject)
      const attempt = async number => {
        const endpoint = this.endpoints[(first + number) % count]
        const { connection } = endpoint
        const left = end - performance.now()
        timer = setTimeout(() => {
          if (method === 'Await' || left < HEDGE.afterMs + 50 || this.debt + HEDGE.cost > HEDGE.debtMax) return
          this.debt += HEDGE.cost
          endpoint.leave(connection)
          next()
        }, HEDGE.afterMs)
        const { response, code, details, metadata } = await send(connection, definition, request, Math.min(ATTEMPT_MS, left))
        const isFromNode = code === grpc.status.OK || metadata.get('grpc-status-details-bin').length > 0
        const isOlder = isFromNode && !this.isCurrent(metadata.get('watchword-incarnation')[0])
        const status = isOlder ? 'UNAVAILABLE' : grpc.status[code]
        if (status === 'UNAVAILABLE' || status === 'DEADLINE_EXCEEDED') endpoint.leave(connection)
        if (status === 'RESOURCE_EXHAUSTED') this.debt = HEDGE.debtMax
        if (isOver) return
        if (status === 'OK') {
          this.preferred = (first + number) % count
          this.debt = Math.max(0, this.debt - 1)
          return resolve(response)
        }
        const error = isOlder ? new Error('the node is of an older incarnation') : errorOf(code, details, metadata)
        if (!RETRIED.includes(status)) throw error
        if (number !== newest) return
        const isLastNode = (number + 1) % count === 0
        const wait = isLastNode ? (error.retryMs || 200) * (1 + Math.random() / 4) : 0
        if (performance.now() + wait + 50 > end) throw error
        clearTimeout(timer)
        timer = setTimeout(next, wait)
      }
      next()
    }).finally(() => {
      isOver = true
      clearTimeout(timer)
    })
  }

  // Rule 5: a node with data from before a restore could accept a used code.
  isCurrent(text) {
    const seen = parseIncarnation(text)
    if (seen.counter < this.newest.counter) return false
    if (seen.counter === this.newest.counter && this.newest.id) return !seen.id || seen.id === this.newest.id
    this.newest = seen
    try {
      if (seen.counter > 1) {
        const temporary = `${this.file}.${randomUUID()}`
        writeFileSync(temporary, `${text}\n`, { flush: true })
        renameSync(temporary, this.file)
      }
    } catch (error) {
      console.error(`The incarnation will be forgotten at the next start: ${error.message}`)
    }
    return true
  }
}

// No text means incarnation 1. A malformed one gets the counter 0, which is never current.
function parseIncarnation(text) {
  if (text === undefined) return { counter: 1, id: '' }
  const [, counter = 0, id = ''] = /^(\d{1,10})-([0-9a-f]{32})$/.exec(text) ?? []
  return { counter: Number(counter), id }
}

// Resolves to the response, with the status and its trailing metadata.
function send(node, { path, requestSerialize, responseDeserialize }, request, timeout) {
  return new Promise(resolve => {
    const done = (error, response) =>
      error ? resolve(error) : call.on('status', status => resolve({ ...status, response }))
    const options = { deadline: Date.now() + timeout }
    const call = node.makeUnaryRequest(path, requestSerialize, responseDeserialize, request, options, done)
  })
}

// Rule 4: the details of an error have its stable reason, and the time to wait.
function errorOf(code, message, metadata) {
  const [bytes] = metadata.get('grpc-status-details-bin')
  const details = bytes ? errors.Status.deserialize(bytes).details : []
  const detail = type => {
    const found = details.find(each => each.type_url.endsWith(`/google.rpc.${type}`))
    return found && errors[type].deserialize(found.value)
  }
  const info = detail('ErrorInfo')
  const delay = detail('RetryInfo')?.retry_delay
  const retryMs = delay && delay.seconds * 1e3 + delay.nanos / 1e6
  const error = new Error(`${info?.reason ?? grpc.status[code]}: ${message}`)
  return Object.assign(error, { reason: info?.reason, retryMs })
}
