// Encodes and decodes the messages.
import { fileURLToPath } from 'node:url'
import { loadSync } from '@grpc/proto-loader'

const file = fileURLToPath(new URL('../watchword_client.proto', import.meta.url))
const contract = loadSync(file, { enums: String, longs: Number, defaults: true })

/** @type {(name: string) => any} */
export const definition = name => contract[`watchword.client.${name}`]
