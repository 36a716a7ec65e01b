// Replaces the Node library's cluster.js. It has no failover of its own, only docs/examples/hedging.json.
import { readFileSync } from 'node:fs'
import grpc from '@grpc/grpc-js'
import { definition } from './contract.js'

export class Cluster {
  constructor({ endpoints }, identity) {
    // A list of IP addresses stands for one DNS name of all nodes.
    this.client = new grpc.Client(`ipv4:${endpoints}`, identity.credentialsFor('127.0.0.1'), {
      'grpc.service_config': readFileSync(new URL('hedging.json', import.meta.url), 'utf8'),
      'grpc.ssl_target_name_override': 'localhost',
    })
  }

  call(service, method, request) {
    const { requestSerialize, responseDeserialize } = definition(service)[method]
    return new Promise((resolve, reject) => this.client.makeUnaryRequest(`/watchword.v1.${service}/${method}`,
      requestSerialize, responseDeserialize, request, (error, response) => error ? reject(error) : resolve(response)))
  }
}
