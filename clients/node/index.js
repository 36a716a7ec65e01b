// The calls of a program, which watchword.d.ts describes.
/** @import * as api from './watchword.js' */
import { Cluster } from './lib/cluster.js'
import { invalid } from './lib/errors.js'
import { Incarnations, readIncarnation } from './lib/incarnations.js'
import { challengeOf, check, codeVerificationOf, requestOf, requirementOf, userOf, verificationOf } from './lib/messages.js'
import { readIdentity, readProfile } from './lib/profile.js'

export { ProfileError, RefusedError, UnavailableError, WatchwordError } from './lib/errors.js'

const TIMEOUT_MS_MAX = 30_000 // the cluster remembers a request ID for twice as long
const USER = { user: 'string', userAddress: 'string' }
const OWN_USER = { user: 'string' }
const ASSESS = { ...USER, needsFactor: 'boolean' }
const BEGIN = { ...USER, session: 'Uint8Array', method: 'string', showsNumber: 'boolean', pin: 'string', language: 'string' }

/** @implements {api.Client} */
export class Client {
  #cluster

  /** @param {Cluster} cluster */
  constructor(cluster) {
    if (!(cluster instanceof Cluster)) throw invalid('a client must be made with `await Client.open(folder)`')
    this.#cluster = cluster
  }

  /** @type {typeof api.Client.open} */
  static async open(path, options = {}) {
    check(options, { timeoutMs: 'number' })
    const { timeoutMs = 10_000 } = options
    if (!(timeoutMs >= 1 && timeoutMs <= TIMEOUT_MS_MAX)) throw invalid(`timeoutMs must be 1 to ${TIMEOUT_MS_MAX}`)
    const profile = await readProfile(path)
    const incarnations = new Incarnations(profile.incarnationFile, await readIncarnation(profile.incarnationFile))
    return new Client(new Cluster(profile, await readIdentity(profile), incarnations, timeoutMs))
  }

  /** @param {api.AssessRequest} fields */
  async assess(fields) {
    const request = { ...requestOf(fields, ASSESS), withoutPasskeys: true }
    return requirementOf(await this.#cluster.call('Challenges', 'Assess', request))
  }

  /** @param {api.AssessRequest} fields */
  async requestSetupLink(fields) {
    const request = { ...requestOf(fields, ASSESS), byEmail: true }
    const { granted } = await this.#cluster.call('Challenges', 'RequestSetupLink', request)
    return { granted }
  }

  /** @param {api.BeginRequest} fields */
  async begin(fields) {
    return challengeOf(await this.#cluster.call('Challenges', 'Begin', requestOf(fields, BEGIN)))
  }

  /** @param {{ challengeId: string, attempt?: number }} fields */
  async await(fields) {
    const { challengeId, attempt } = { ...fields } // it may be a whole challenge
    const request = requestOf({ challengeId, attempt }, { challengeId: 'string', attempt: 'number' })
    return challengeOf(await this.#cluster.call('Challenges', 'Await', request))
  }

  /** @param {{ challengeId: string }} fields */
  async cancel(fields) {
    const { challengeId } = { ...fields }
    await this.#cluster.call('Challenges', 'Cancel', requestOf({ challengeId }, { challengeId: 'string' }))
  }

  /** @param {api.VerifyRequest} fields */
  async verify(fields) {
    const request = requestOf(fields, { ...USER, passcode: 'string' })
    return codeVerificationOf(await this.#cluster.call('Authentication', 'Verify', request))
  }

  /** @param {api.ChangePinRequest} fields */
  async changePin(fields) {
    const request = requestOf(fields, { ...USER, oldPin: 'string', code: 'string', newPin: 'string' })
    const { accepted, advice } = verificationOf(await this.#cluster.call('Authentication', 'ChangePin', request))
    return { changed: accepted, advice }
  }

  /** @param {{ user: string }} fields */
  async addUser(fields) {
    await this.#cluster.call('Administration', 'AddUser', requestOf(fields, OWN_USER))
  }

  /** @param {{ user: string }} fields */
  async getUser(fields) {
    return userOf(await this.#cluster.call('Administration', 'GetUser', requestOf(fields, OWN_USER)))
  }

  /** @param {{ user: string }} fields */
  async deleteUser(fields) {
    await this.#cluster.call('Administration', 'DeleteUser', requestOf(fields, OWN_USER))
  }

  /** @param {api.AddTokenRequest} fields */
  async addToken(fields) {
    const request = requestOf(fields, { ...OWN_USER, label: 'string', receipt: 'string' })
    const app = { ...request, type: 'TOKEN_TYPE_TOTP', pending: true }
    const { tokenId, uri } = await this.#cluster.call('Administration', 'AddToken', app)
    return { tokenId, uri }
  }

  /** @param {{ tokenId: string, code: string }} fields */
  async confirmToken(fields) {
    const request = requestOf(fields, { tokenId: 'string', code: 'string' })
    const { receipt } = await this.#cluster.call('Administration', 'ConfirmToken', request)
    return { receipt }
  }

  /** @param {{ tokenId: string }} fields */
  async deleteToken(fields) {
    const { tokenId } = { ...fields } // it may be a whole token
    await this.#cluster.call('Administration', 'DeleteToken', requestOf({ tokenId }, { tokenId: 'string' }))
  }

  /** @param {{ user: string, receipt: string }} fields */
  async issueRecoveryCodes(fields) {
    const request = requestOf(fields, { ...OWN_USER, receipt: 'string' })
    const { codes } = await this.#cluster.call('Administration', 'IssueRecoveryCodes', request)
    return { codes }
  }

  /** @param {{ user: string }} fields */
  async reportLost(fields) {
    await this.#cluster.call('Administration', 'ReportLost', requestOf(fields, OWN_USER))
  }

  hasQuorum() {
    return this.#cluster.hasQuorum()
  }

  close() {
    this.#cluster.close()
  }
}
