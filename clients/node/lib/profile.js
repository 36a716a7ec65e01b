// Reads client.toml and the files that it names.
import { X509Certificate, createPrivateKey } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { join, parse, resolve } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { checkServerIdentity } from 'node:tls'
import grpc from '@grpc/grpc-js'
import * as toml from 'smol-toml'
import { ProfileError, messageOf } from './errors.js'

const FILE_BYTES_MAX = 1 << 20
const ENDPOINTS_MAX = 64
const ENDPOINT = /^(?:\[[0-9A-Fa-f:.]+\]|[\w.-]+):(\d{1,5})$/

/** @typedef {{ endpoints: string[], caFile: string, certificateFile: string, keyFile: string, incarnationFile: string }} Profile */
/** @typedef {{ pem: string, credentialsFor(host: string): grpc.ChannelCredentials }} Identity */

/** @type {(path: string) => Promise<Profile>} */
export async function readProfile(path) {
  try {
    path = resolve(path)
    if ((await stat(path)).isDirectory()) path = join(path, 'client.toml')
    const { endpoints, ...fields } = toml.parse(await readLimited(path))
    if (!Array.isArray(endpoints) || endpoints.length === 0 || endpoints.length > ENDPOINTS_MAX) {
      throw new Error(`it needs 1 to ${ENDPOINTS_MAX} endpoints`)
    }
    for (const each of endpoints) {
      const port = Number(ENDPOINT.exec(String(each))?.[1])
      if (!(port >= 1 && port <= 65_535)) throw new Error(`the endpoint ${JSON.stringify(each)} is not HOST:PORT`)
    }
    const { dir, name } = parse(path)
    const [caFile, certificateFile, keyFile] = [fields.ca_file, fields.certificate_file, fields.key_file].map(file => {
      if (!file || typeof file !== 'string') throw new Error('it needs ca_file, certificate_file and key_file')
      return resolve(dir, file)
    })
    const incarnationFile = join(dir, `${name}.incarnation`)
    return { endpoints: endpoints.map(String), caFile, certificateFile, keyFile, incarnationFile }
  } catch (error) {
    // The parser's message could quote a key file that was named by mistake.
    const problem = error instanceof toml.TomlError ? `line ${error.line} is not TOML` : messageOf(error)
    const advice = 'name the folder from `watchword application add`, or correct it'
    throw new ProfileError('PROFILE', `the profile ${path} can't be used (${problem})`, advice)
  }
}

/** @type {(profile: Profile, known?: Identity) => Promise<Identity>} Returns `known` if the files are unchanged. */
export async function readIdentity({ caFile, certificateFile, keyFile }, known) {
  try {
    const [ca, certificate, key] = [await readLimited(caFile), await readLimited(certificateFile), await readLimited(keyFile)]
    const pem = ca + certificate + key
    if (pem === known?.pem) return known
    decoded(caFile, 'certificate', () => new X509Certificate(ca))
    const own = decoded(certificateFile, 'certificate', () => new X509Certificate(certificate))
    if (!own.checkPrivateKey(decoded(keyFile, 'unencrypted private key', () => createPrivateKey(key)))) {
      throw new Error(`${keyFile} is not its key`)
    }
    if (new Date() < own.validFromDate || new Date() > own.validToDate) {
      throw new Error(`it is only valid from ${own.validFrom} to ${own.validTo}`)
    }
    return {
      pem,
      credentialsFor: host => grpc.credentials.createSsl(Buffer.from(ca), Buffer.from(key), Buffer.from(certificate), {
        checkServerIdentity: (_, nodes) => checkServerIdentity(host, nodes),
      }),
    }
  } catch (error) {
    const advice = 'correct the profile, or ask an operator for a new certificate'
    throw new ProfileError('CREDENTIALS', `the certificate ${certificateFile} can't be used (${messageOf(error)})`, advice)
  }
}

/** @type {<T>(file: string, what: string, decode: () => T) => T} */
function decoded(file, what, decode) {
  try {
    return decode()
  } catch {
    throw new Error(`${file} holds no ${what}`)
  }
}

/** @type {(path: string) => Promise<string>} Returns a small file without the byte order mark that some editors add. */
export async function readLimited(path) {
  const bytes = await buffer(createReadStream(path, { end: FILE_BYTES_MAX }))
  if (bytes.length > FILE_BYTES_MAX) throw new Error(`${path} is larger than ${FILE_BYTES_MAX} bytes`)
  return new TextDecoder().decode(bytes)
}
