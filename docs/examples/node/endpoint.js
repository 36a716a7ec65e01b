import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import grpc from '@grpc/grpc-js'

const OPTIONS = {
  'grpc.keepalive_time_ms': 10_000,
  'grpc.max_reconnect_backoff_ms': 1_000,
  'grpc.enable_http_proxy': 0,
  'grpc.use_local_subchannel_pool': 1, // otherwise a new client would share the old one's connection
}

// A node or a load balancer. Behind a load balancer, only a new connection reaches another node.
export class Endpoint {
  constructor(address, certificate) {
    this.address = address
    this.files = [join(dirname(certificate), 'ca.pem'), certificate.replace(/\.pem$/, '.key'), certificate]
    this.connect()
  }

  // Reads the files each time, so that it uses a renewed certificate.
  connect() {
    this.since = performance.now()
    const credentials = grpc.credentials.createSsl(...this.files.map(file => readFileSync(file)))
    this.connection = new grpc.Client(this.address, credentials, OPTIONS)
  }

  // Replaces a connection, about once a second at most. The other calls on it have time to end.
  leave(failed) {
    if (failed !== this.connection || performance.now() - this.since < 900) return
    try {
      this.connect()
      setTimeout(() => failed.close(), 10_000).unref()
    } catch (error) {
      console.error(`The connection can't be replaced: ${error.message}`)
    }
  }
}
