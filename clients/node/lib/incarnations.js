// Refuses a node with data from before a restore, which could accept a used code (rule 5).
import { randomUUID } from 'node:crypto'
import { open, rename, rm } from 'node:fs/promises'
import grpc from '@grpc/grpc-js'
import { ProfileError, UnavailableError, messageOf } from './errors.js'
import { readLimited } from './profile.js'

const KEY = 'watchword-incarnation'

/** @typedef {{ counter: number, id: string }} Incarnation The ID distinguishes two restores of one backup. */

export class Incarnations {
  #file
  #newest
  #hasRefused = false
  #storing = Promise.resolve()

  /**
   * @param {string} file
   * @param {Incarnation} newest
   */
  constructor(file, newest) {
    this.#file = file
    this.#newest = newest
  }

  /** Returns the metadata with which `watchword status` can name a client that refuses the nodes. */
  report() {
    const metadata = new grpc.Metadata()
    if (this.#hasRefused) metadata.set(KEY, textOf(this.#newest))
    return metadata
  }

  /**
   * Remembers a newer incarnation, and returns an error for an older one.
   * @param {grpc.Metadata} metadata
   * @param {string} address
   */
  async check(metadata, address) {
    const seen = parse(metadata.get(KEY).join(''))
    if (seen.counter > this.#newest.counter) this.#storing = this.#storing.then(() => this.#advance(seen))
    await this.#storing
    if (!this.#newest.id) this.#newest = seen
    const { counter, id } = this.#newest
    if (seen.counter === counter && (!seen.id || seen.id === id)) return undefined
    this.#hasRefused = true
    const latest = seen.counter === counter ? 'another restore has the same number' : `the cluster's latest is ${counter}`
    const advice = 'if that node belongs to the live site, as after a repeated restore or a rehearsal, ' +
      `remove ${this.#file} and restart this client; otherwise stop that node`
    return new UnavailableError('OLDER_INCARNATION', `${address} belongs to incarnation ${seen.counter}, but ${latest}`, advice)
  }

  /**
   * Stores a newer incarnation, unless another client of the profile has already stored one that is as new.
   * @param {Incarnation} seen
   */
  async #advance(seen) {
    if (seen.counter <= this.#newest.counter) return
    const stored = await readIncarnation(this.#file).catch(() => this.#newest)
    this.#newest = stored.counter >= seen.counter ? stored : seen
    try {
      if (this.#newest === seen) await replaceFile(this.#file, `${textOf(seen)}\n`)
    } catch (error) {
      process.emitWarning(`the cluster's restore will be forgotten at the next start: ${messageOf(error)}`, 'WatchwordWarning')
    }
  }
}

/** @param {string} file */
export async function readIncarnation(file) {
  const text = await readLimited(file).catch(error => {
    if (error.code === 'ENOENT') return undefined
    throw new ProfileError('PROFILE', `${file} can't be read (${error.message})`, 'run this as the user whose profile it is')
  })
  const stored = parse(text?.trim())
  if (stored.id || text === undefined) return stored
  const advice = 'make sure that no node from before a restore is running, then remove the file'
  throw new ProfileError('PROFILE', `${file} does not name an incarnation of the cluster`, advice)
}

/** Returns the first incarnation, without an ID, if the text names none. */
function parse(text = '') {
  const [, counter = 1, id = ''] = /^([1-9]\d{0,9})-([0-9a-f]{32})$/.exec(text) ?? []
  return { counter: Number(counter), id }
}

/** @param {Incarnation} incarnation */
const textOf = ({ counter, id }) => `${counter}-${id}`

/** @type {(path: string, text: string) => Promise<void>} It is atomic, since other clients read the file. */
async function replaceFile(path, text) {
  const temporary = `${path}.${randomUUID()}`
  await using file = await open(temporary, 'wx')
  try {
    await file.writeFile(text)
    await file.chmod(0o644)
    await file.sync()
    await rename(temporary, path)
  } finally {
    await rm(temporary, { force: true })
  }
}
