// Encodes and decodes the messages. The contract is a module, because a bundle has no files beside its source.
import { fromJSON } from '@grpc/proto-loader'
import descriptor from './descriptor.js'

const contract = fromJSON(descriptor, { enums: String, longs: Number, defaults: true })

/** @type {(name: string) => any} */
export const definition = name => contract[`watchword.client.${name}`]
