// Translates between the library's objects and the messages. Only an explicit acceptance admits a user (rule 3).
/** @import * as api from '../watchword.js' */
import { randomUUID } from 'node:crypto'
import { isUint8Array } from 'node:util/types'
import { definition } from './contract.js'
import { invalid } from './errors.js'

const METHODS = definition('Method').type.value.map((/** @type {{ name: string }} */ each) => each.name)

/**
 * Refuses what the encoder would silently drop or convert, such as a misspelled `needsFactor`, or an array as a name.
 * @param {unknown} fields
 * @param {Record<string, string>} types
 */
export function check(fields, types) {
  const expected = () => invalid(`the argument must be an object with only these fields: ${Object.keys(types).join(', ')}`)
  if (typeof fields !== 'object' || fields === null) throw expected()
  for (const [name, value] of Object.entries(fields)) {
    if (!Object.hasOwn(types, name)) throw expected()
    const type = isUint8Array(value) ? 'Uint8Array' : typeof value
    if (value !== undefined && type !== types[name]) throw invalid(`${name} must be a ${types[name]}`)
  }
}

/**
 * Returns a request with a new ID (rule 1).
 * @param {Record<string, any>} fields
 * @param {Record<string, string>} types
 */
export function requestOf(fields, types) {
  check(fields, types)
  const method = `METHOD_${fields.method || 'UNSPECIFIED'}`
  if (!METHODS.includes(method)) throw invalid('the method is unknown')
  return { ...fields, method, requestId: randomUUID(), userId: fields.user, client: { userAddress: fields.userAddress } }
}

/** @type {(answer: any) => api.Requirement} */
export const requirementOf = answer => ({
  accepted: answer.kind === 'REQUIREMENT_KIND_ACCEPT',
  kind: nameOf(answer.kind),
  rule: answer.rule,
  lockedUntil: dateOf(answer.lockedUntilMs),
  groups: groupsOf(answer),
})

/** @type {(answer: any) => api.Verification} */
export const verificationOf = answer => ({
  accepted: answer.decision === 'DECISION_ACCEPT',
  advice: nameOf(answer.advice),
  groups: groupsOf(answer),
})

/** @type {(answer: any) => api.CodeVerification} */
export const codeVerificationOf = answer => ({
  ...verificationOf(answer),
  method: nameOf(answer.method),
  receipt: answer.receipt,
  reason: nameOf(answer.reason),
  retryAfterMs: answer.retryAfterMs,
})

/** @type {(answer: any) => api.User} */
export const userOf = ({ user, tokens }) => ({
  enabled: user?.state === 'USER_STATE_ENABLED',
  hadToken: user?.hadToken === true,
  lockedUntil: dateOf(user?.lockout?.lockedUntilMs),
  recoveryCodes: user?.recoveryCodes ?? 0,
  tokens: tokens.map((/** @type {any} */ token) => ({
    tokenId: token.tokenId,
    state: nameOf(token.state),
    created: dateOf(token.createdMs),
    lastUsed: dateOf(token.lastUsedMs),
  })),
})

/** @type {(answer: any) => api.Challenge} */
export const challengeOf = answer => ({
  ...verificationOf(answer),
  challengeId: answer.challengeId,
  decision: nameOf(answer.decision),
  method: nameOf(answer.method),
  others: answer.others.map(nameOf).filter(Boolean),
  where: answer.where,
  number: answer.number,
  until: dateOf(answer.untilMs),
  attempt: answer.attempt,
  reply: answer.reply,
})

/** @type {(value: string | number) => any} The name of an enum's value without its prefix. An unknown one is a number. */
const nameOf = value => typeof value === 'string' ? value.replace(/^(REQUIREMENT_KIND|TOKEN_STATE|[A-Z]+)_(UNSPECIFIED)?/, '') : ''

/** @param {number} unixMs */
const dateOf = unixMs => unixMs ? new Date(unixMs) : undefined

const groupsOf = ({ group = '', furtherGroups = '' }) => [group, ...furtherGroups.split('; ')].filter(Boolean)
