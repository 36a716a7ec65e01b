// Replaces the Node example's cluster.js. It has no failover of its own, only docs/examples/hedging.json.
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import grpc from '@grpc/grpc-js'
import { loadSync } from '@grpc/proto-loader'

const here = name => fileURLToPath(new URL(name, import.meta.url))
const contract = loadSync(here('program.proto'), { keepCase: true, enums: String })

export class Cluster {
  constructor(certificate, endpoints) {
    const files = [certificate.replace(/[^/]*$/, 'ca.pem'), certificate.replace(/pem$/, 'key'), certificate]
    // A list of IP addresses stands for one DNS name of all nodes.
    this.client = new grpc.Client(`ipv4:${endpoints}`, grpc.credentials.createSsl(...files.map(file => readFileSync(file))), {
      'grpc.service_config': readFileSync(here('hedging.json'), 'utf8'),
      'grpc.ssl_target_name_override': '127.0.0.1',
    })
  }

  call(service, method, request) {
    const { path, requestSerialize, responseDeserialize } = contract[`watchword.v1.${service}`][method]
    return new Promise((resolve, reject) => this.client.makeUnaryRequest(
      path, requestSerialize, responseDeserialize, request, (error, response) => error ? reject(error) : resolve(response)))
  }
}
