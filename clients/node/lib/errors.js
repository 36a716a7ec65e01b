// The library's errors, and how gRPC's statuses become them.
import grpc from '@grpc/grpc-js'
import { definition } from './contract.js'

// The wording of OpenSSL and Node.js when this client rejects a node's certificate.
const CERTIFICATE_OUT_OF_DATE = /certificate has expired|certificate is not yet valid/
const CERTIFICATE_REFUSED =
  /self.signed certificate|unable to verify|issuer certificate|certificate signature failure|certificate's altnames/

export class WatchwordError extends Error {
  /**
   * @param {string} reason
   * @param {string} problem
   */
  constructor(reason, problem, advice = '') {
    super(`${reason}: ${problem}${advice && `; ${advice}`}`)
    this.reason = reason
    this.advice = advice
  }
}
export class ProfileError extends WatchwordError { name = 'ProfileError' }
export class UnavailableError extends WatchwordError { name = 'UnavailableError' }
export class RefusedError extends WatchwordError { name = 'RefusedError' }

/** @param {string} problem */
export const invalid = problem => new RefusedError('INVALID_ARGUMENT', problem)

/** @param {unknown} error */
export const messageOf = error => error instanceof Error ? error.message : String(error)

/** @param {string} address */
export const late = address => new UnavailableError('DEADLINE', `no answer in time from ${address}`, 'check `watchword status`')

/**
 * @typedef {object} Failure The end of an attempt without a response.
 * @property {WatchwordError} error
 * @property {grpc.status} code
 * @property {boolean} [isFromNode] It does not come from gRPC on this machine.
 * @property {boolean} [hasCause] The error says why there is no connection.
 * @property {number} [retryAfterMs]
 */

/**
 * Reads the details of a status (rule 4).
 * @param {grpc.StatusObject} status
 * @param {string} address
 * @returns {Failure}
 */
export function failureOf(status, address) {
  const [bytes] = status.metadata.get('grpc-status-details-bin')
  const [info, delay] = [detailOf(bytes, 'ErrorInfo'), detailOf(bytes, 'RetryInfo')?.retryDelay]
  const explained = status.code === grpc.status.UNAVAILABLE ? explainNoConnection(status.details, address) : undefined
  let error = explained ?? withoutDetails(status, address)
  if (info) {
    const Kind = error instanceof UnavailableError ? UnavailableError : RefusedError
    const advice = info.metadata.next ?? ''
    error = new Kind(info.reason, advice ? status.details.replace(`; ${advice}`, '') : status.details, advice)
  }
  const retryAfterMs = delay ? delay.seconds * 1e3 + delay.nanos / 1e6 : 0
  return { error, code: status.code, isFromNode: bytes !== undefined, hasCause: explained !== undefined, retryAfterMs }
}

/**
 * Returns the error for a cause that has a remedy of its own. gRPC reports the errors of TLS and DNS only as text.
 * @param {string} text
 * @param {string} address
 */
function explainNoConnection(text, address) {
  if (CERTIFICATE_OUT_OF_DATE.test(text)) {
    const problem = `the certificate of ${address} has expired or is not valid yet, according to this machine's clock`
    const advice = 'if the clock is right, stop that node and run `watchword node renew --dir NODE_DIR` there'
    return new UnavailableError('NO_CONNECTION', problem, advice)
  }
  if (CERTIFICATE_REFUSED.test(text)) {
    const problem = `${address} has a certificate that the profile's CA did not issue, or not for this address`
    const advice = "use the profile of that cluster, and an address that is in the node's certificate; " +
      "list a load balancer's in nodes.certificate_names of the site file; " +
      "if the node's IP address has changed, run `watchword diagnose` on its machine"
    return new UnavailableError('NO_CONNECTION', problem, advice)
  }
  if (text.includes('Name resolution failed')) {
    const problem = `no connection to ${address} (DNS gives no address for that name)`
    return new UnavailableError('NO_CONNECTION', problem, 'check that name, and the name servers in /etc/resolv.conf')
  }
}

/** @type {(status: grpc.StatusObject, address: string) => WatchwordError} */
function withoutDetails({ code, details }, address) {
  const problem = `the call to ${address} ended with ${grpc.status[code]} (${details.replace(/\s+/g, ' ').trim()})`
  switch (code) {
    case grpc.status.DEADLINE_EXCEEDED:
      return late(address)
    case grpc.status.RESOURCE_EXHAUSTED:
      return new UnavailableError('OVERLOADED', problem, 'try again later')
    case grpc.status.UNAVAILABLE:
    case grpc.status.ABORTED:
    case grpc.status.CANCELLED:
      return new UnavailableError('NO_CONNECTION', problem, 'check the node, and the endpoints in the profile')
    default:
      return new RefusedError('UNEXPECTED', problem, 'see the log of that node')
  }
}

/** @type {(bytes: grpc.MetadataValue | undefined, type: string) => any} */
function detailOf(bytes, type) {
  try {
    for (const { typeUrl, value } of bytes ? definition('Status').deserialize(bytes).details : []) {
      if (typeUrl.endsWith(`/google.rpc.${type}`)) return definition(type).deserialize(value)
    }
  } catch {
    // Details that can't be decoded are ignored, since the status code suffices.
  }
}
