// Sends the same request to one node after another, until one decides (rules 1 and 2).
/** @import { Failure } from './errors.js' */
/** @import { Incarnations } from './incarnations.js' */
/** @import { Identity, Profile } from './profile.js' */
import grpc from '@grpc/grpc-js'
import { definition } from './contract.js'
import { Endpoint } from './endpoint.js'
import { UnavailableError, failureOf, invalid, late } from './errors.js'
import { readIdentity } from './profile.js'

const ATTEMPT_MS = 2_500
const BACKOFF = { firstMs: 50, maxMs: 800 }
// Asking a second node must not add to an overload. So it takes 20 answers to pay for it, with credit for 100 times.
const HEDGE = { afterMs: 1_000, cost: 20, debtMax: 2_000 }
const REQUEST_BYTES_MAX = 64 * 1024

/** @typedef {{ path: string, bytes: Buffer, decode: (bytes: Buffer) => unknown, end: number }} Request */
/** @typedef {{ leave(): void, cancel(): void, ended: Promise<{ response?: unknown, failure?: Failure }> }} Attempt */

const closed = () => new UnavailableError('CLOSED', 'the client is closed', 'open a new one')

/** @type {(failure: Failure) => number} It is higher for a failure that explains more. */
function rank({ error, isFromNode, hasCause }) {
  if (error.reason === 'OLDER_INCARNATION') return 3
  if (isFromNode) return 2
  return hasCause ? 1 : 0
}

/** @type {(attempt: Attempt) => Promise<void>} It rejects unless the node reports a quorum. */
async function requireQuorum(attempt) {
  const { response, failure } = await attempt.ended
  if (failure) throw failure.error
  if (/** @type {{ quorum: boolean }} */ (response).quorum) return
  attempt.leave() // behind a load balancer, the next check can then reach another node
  throw new Error('the node has no quorum')
}

export class Cluster {
  #endpoints
  #identity
  #incarnations
  #timeoutMs
  #preferred = 0 // the endpoint that the next call tries first
  #hedgeDebt = 0
  #isClosed = false
  /** @type {Set<(error: Error) => void>} Each one ends a call in progress. */
  #calls = new Set()

  /**
   * @param {Profile} profile
   * @param {Identity} identity
   * @param {Incarnations} incarnations
   * @param {number} timeoutMs
   */
  constructor(profile, identity, incarnations, timeoutMs) {
    this.#endpoints = profile.endpoints.map(address => new Endpoint(address))
    this.#identity = identity
    this.#incarnations = incarnations
    this.#timeoutMs = timeoutMs
    this.#followRenewals(profile)
  }

  close() {
    this.#isClosed = true
    for (const fail of this.#calls) fail(closed())
    for (const each of this.#endpoints) each.retire()
  }

  /** @type {(service: string, method: string, fields: object) => Promise<any>} */
  async call(service, method, fields) {
    if (this.#isClosed) throw closed()
    return this.#failOver(this.#encode(service, method, fields), method !== 'Await')
  }

  async hasQuorum() {
    if (this.#isClosed) return false
    const request = this.#encode('Cluster', 'GetStatus', {})
    const attempts = this.#endpoints.map((_, index) => this.#send(request, index))
    const cancelAttempts = () => {
      for (const attempt of attempts) attempt.cancel()
    }
    this.#calls.add(cancelAttempts)
    try {
      await Promise.any(attempts.map(requireQuorum))
      return true
    } catch {
      return false
    } finally {
      this.#calls.delete(cancelAttempts)
      cancelAttempts()
    }
  }

  /** @type {(service: string, method: string, fields: object) => Request} */
  #encode(service, method, fields) {
    const { requestSerialize, responseDeserialize: decode } = definition(service)[method]
    const bytes = requestSerialize(fields)
    if (bytes.length > REQUEST_BYTES_MAX) throw invalid(`a request must have at most ${REQUEST_BYTES_MAX} bytes`)
    const end = performance.now() + this.#timeoutMs
    return { path: `/watchword.v1.${service}/${method}`, bytes, decode, end }
  }

  /**
   * @param {Request} request
   * @param {boolean} isHedged After a second of silence, ask the next node as well. The first answer counts.
   */
  #failOver(request, isHedged) {
    const [first, count] = [this.#preferred, this.#endpoints.length]
    /** @type {Set<Attempt>} */
    const running = new Set()
    /** @type {Failure | undefined} */
    let clearest
    /** @type {NodeJS.Timeout | undefined} It begins the next attempt. */
    let timer
    let [begun, backoffMs] = [0, BACKOFF.firstMs]
    return new Promise((resolve, reject) => {
      /** @type {(error?: Error, response?: unknown) => void} */
      const finish = (error, response) => {
        this.#calls.delete(finish)
        clearTimeout(timer)
        clearTimeout(deadline)
        for (const each of running) each.cancel()
        return error ? reject(error) : resolve(response)
      }
      const deadline = setTimeout(() => {
        if (!clearest) for (const each of running) each.leave()
        finish(clearest?.error ?? late(this.#endpoints[first].address))
      }, this.#timeoutMs)
      const next = () => void ask(++begun).catch(finish)
      const hedge = (/** @type {Attempt} */ silent) => {
        if (this.#hedgeDebt + HEDGE.cost > HEDGE.debtMax) return
        this.#hedgeDebt += HEDGE.cost
        silent.leave()
        next()
      }
      const ask = async (/** @type {number} */ number) => {
        if (performance.now() >= request.end) return // the event loop was blocked, and the deadline's timer is due
        const index = (first + number - 1) % count
        const attempt = this.#send(request, index)
        running.add(attempt)
        if (isHedged) timer = setTimeout(hedge, HEDGE.afterMs, attempt)
        const { response, failure } = await attempt.ended
        running.delete(attempt)
        if (!this.#calls.has(finish)) return
        if (!failure) {
          this.#preferred = index
          this.#hedgeDebt = Math.max(0, this.#hedgeDebt - 1)
          return finish(undefined, response)
        }
        if (!(failure.error instanceof UnavailableError)) return finish(failure.error)
        const isOverloaded = failure.code === grpc.status.RESOURCE_EXHAUSTED
        if (isOverloaded) this.#hedgeDebt = HEDGE.debtMax
        if ([grpc.status.UNAVAILABLE, grpc.status.DEADLINE_EXCEEDED].includes(failure.code)) attempt.leave()
        if (!clearest || rank(failure) >= rank(clearest)) clearest = failure
        if (number !== begun) return
        clearTimeout(timer)
        if (number % count !== 0 && !isOverloaded) return next()
        timer = setTimeout(next, Math.max(backoffMs, failure.retryAfterMs ?? 0) * (1 + Math.random() / 4))
        backoffMs = Math.min(2 * backoffMs, BACKOFF.maxMs)
      }
      this.#calls.add(finish)
      next()
    })
  }

  /** @type {(request: Request, index: number) => Attempt} */
  #send({ path, bytes, decode, end }, index) {
    const endpoint = this.#endpoints[index]
    const connection = endpoint.take(this.#identity)
    const options = { deadline: Date.now() + Math.min(ATTEMPT_MS, Math.ceil(end - performance.now())) }
    /** @type {grpc.ClientUnaryCall} */
    let call
    /** @type {Promise<[grpc.StatusObject, unknown?]>} The trailing metadata of a response follows in its status. */
    const answered = new Promise(resolve => {
      call = connection.client.makeUnaryRequest(path, each => each, decode, bytes, this.#incarnations.report(), options,
        (error, response) => error ? resolve([error]) : call.on('status', status => resolve([status, response])))
    })
    return {
      cancel: () => call?.cancel(),
      // Later calls begin elsewhere, even if this one has no time left to find a node that answers.
      leave: () => {
        connection.hasFailed = true
        if (this.#preferred === index) this.#preferred = (index + 1) % this.#endpoints.length
      },
      ended: answered.finally(() => endpoint.release(connection)).then(async ([status, response]) => {
        const failure = status.code === grpc.status.OK ? undefined : failureOf(status, endpoint.address)
        const older = (!failure || failure.isFromNode) && await this.#incarnations.check(status.metadata, endpoint.address)
        return older ? { failure: { error: older, code: grpc.status.UNAVAILABLE } } : { response, failure }
      }),
    }
  }

  /**
   * Ignores unusable files, because somebody may still be copying them.
   * @param {Profile} profile
   */
  #followRenewals(profile) {
    setTimeout(async () => {
      if (this.#isClosed) return
      const former = this.#identity
      this.#identity = await readIdentity(profile, former).catch(() => former)
      if (this.#identity !== former) for (const each of this.#endpoints) each.retire()
      this.#followRenewals(profile)
    }, 1_000).unref()
  }
}
