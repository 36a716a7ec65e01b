// The connections to a node, a DNS name of several, or a load balancer. There, only a new one reaches another node.
/** @import { Identity } from './profile.js' */
import { lookup } from 'node:dns'
import { isIP } from 'node:net'
import grpc from '@grpc/grpc-js'

const REPLACE_MS = 990 // a timer of one second may fire a little early
const OPTIONS = {
  'grpc.keepalive_time_ms': 10_000,
  'grpc.keepalive_timeout_ms': 5_000,
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 1_000,
  'grpc.enable_retries': 0,
  'grpc.enable_http_proxy': 0, // passcodes must not pass through a proxy that happens to be set in the environment
  'grpc.use_local_subchannel_pool': 1, // otherwise a new client would share the old one's connection
  'grpc.service_config_disable_resolution': 1,
}

/** @typedef {{ client: grpc.Client, attempts: number, hasFailed: boolean }} Connection */

export class Endpoint {
  /** @type {Connection | undefined} */
  #current
  #replacedAt = -Infinity
  /** @type {string[]} The targets for the next connections. After the last one, the name is looked up again. */
  #untried = []

  /** @param {string} address */
  constructor(address) {
    this.address = address
  }

  /**
   * Returns the connection for an attempt. It replaces one that has failed, at most once a second (rule 2).
   * @param {Identity} identity
   */
  take(identity) {
    if (this.#current?.hasFailed && performance.now() - this.#replacedAt >= REPLACE_MS) {
      this.#replacedAt = performance.now()
      this.retire()
    }
    this.#current ??= { client: this.#connect(identity), attempts: 0, hasFailed: false }
    this.#current.attempts++
    return this.#current
  }

  /**
   * Takes the addresses of a name in turn. gRPC would return to the first one, even if that node is cut off.
   * @param {Identity} identity
   */
  #connect(identity) {
    const [host, port] = this.address.replace(/[[\]]/g, '').split(/:(?=\d+$)/)
    // TLS can't ask for an IP address as the server's name. The certificate must still be for `host`.
    const options = { ...OPTIONS, 'grpc.ssl_target_name_override': isIP(host) ? 'watchword.invalid' : host }
    const target = this.#untried.pop()
    if (!target) lookup(host, { all: true }, (error, found) => {
      if (error) return // gRPC reports it
      // An IPv4 and an IPv6 address are usually one machine, so only one kind counts.
      const ipv4 = found.filter(each => each.family === 4).map(each => `ipv4:${each.address}:${port}`)
      const targets = ipv4.length > 0 ? ipv4 : found.map(each => `ipv6:[${each.address}]:${port}`)
      this.#untried = targets.length > 1 ? targets : []
    })
    return new grpc.Client(target ?? `dns:${this.address}`, identity.credentialsFor(host), options)
  }

  /** @param {Connection} used */
  release(used) {
    if (--used.attempts === 0 && used !== this.#current) used.client.close()
  }

  /** Closes the connection as soon as its last attempt has ended. */
  retire() {
    if (this.#current?.attempts === 0) this.#current.client.close()
    this.#current = undefined
  }
}
