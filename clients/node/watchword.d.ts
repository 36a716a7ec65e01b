/**
 * Checks the second factor of a user at a Watchword cluster. Keep one client for the life of the program.
 *
 * Admit the user only if a result's `accepted` is true: the result itself is an object, and so is always truthy.
 * A call tries one node after another, and counts only once. Without a result, it rejects with a `WatchwordError`.
 */
export class Client {
  private constructor()
  /**
   * Reads a profile: the folder from `watchword application add`, or the client.toml in it. The client connects at its
   * first call, and uses a renewed certificate within seconds. A call has `timeoutMs`: 10,000, or up to 30,000.
   */
  static open(path: string, options?: { timeoutMs?: number }): Promise<Client>
  /** Asks what the access rules require of a user. */
  assess(request: AssessRequest): Promise<Requirement>
  /** Emails a link to a new user, after `EMAIL_LINK`, unless the rules offer none or the user has asked too often. */
  requestSetupLink(request: AssessRequest): Promise<{ granted: boolean }>
  /** Starts a phone call, a text message or an approval, or says that the user must enter a code. */
  begin(request: BeginRequest): Promise<Challenge>
  /**
   * Waits for the user, for a second or two. Repeat it while the decision is `PENDING`.
   * With the challenge's `attempt`, it also returns when the next phone rings.
   */
  await(request: { challengeId: string, attempt?: number }): Promise<Challenge>
  /** Ends a challenge because the user has left, or has chosen another method. */
  cancel(request: { challengeId: string }): Promise<void>
  /**
   * Checks a code. The cluster accepts each code only once.
   * An empty code, or one of over 128 bytes, is a `RefusedError` with the reason `INVALID_FIELD`.
   */
  verify(request: VerifyRequest): Promise<CodeVerification>
  /** Replaces a user's PIN, after `CHANGE_PIN`. A rejection counts as a failed sign-in. */
  changePin(request: ChangePinRequest): Promise<{ changed: boolean, advice: Advice }>
  /** Adds a user of a program with `--own-users`, like the seven calls below. A taken name is the error `USER_EXISTS`. */
  addUser(request: { user: string }): Promise<void>
  /** Describes a user. If there is none, the error is `NO_SUCH_USER`. */
  getUser(request: { user: string }): Promise<User>
  /** Deletes a user for good. */
  deleteUser(request: { user: string }): Promise<void>
  /**
   * Begins the enrollment of an authenticator app, in the place of any earlier one that was not confirmed.
   * Show `uri`, which contains the secret, as a QR code.
   */
  addToken(request: AddTokenRequest): Promise<{ tokenId: string, uri: string }>
  /** Activates an app with its first code, within 15 minutes. A wrong code is the error `CODE_NOT_ACCEPTED`. */
  confirmToken(request: { tokenId: string, code: string }): Promise<{ receipt: string }>
  /** Deletes an app for good. If it was confirmed, this also ends the user's receipt. */
  deleteToken(request: { tokenId: string }): Promise<void>
  /** Replaces a user's recovery codes. No later call shows them. */
  issueRecoveryCodes(request: { user: string, receipt: string }): Promise<{ codes: string[] }>
  /** Revokes all of a user's apps and recovery codes. The user then needs a bypass code from the helpdesk. */
  reportLost(request: { user: string }): Promise<void>
  /**
   * Whether a node can sign users in, for the program's health check. It never rejects.
   * It asks each endpoint once, for up to 2.5 seconds. The first quorum counts, so a silent node delays nothing.
   */
  hasQuorum(): Promise<boolean>
  /** Ends the calls in progress, and closes the connections. An idle client doesn't keep the process alive. */
  close(): void
}

export interface UserRequest {
  /** The user whose password you have checked: your own user's ID, or the name that `watchword user list` shows. */
  user: string
  /** The user's own IP address, if you know it. */
  userAddress?: string
}

export interface AssessRequest extends UserRequest {
  /** No rule may exempt the user, for example before a payment. */
  needsFactor?: boolean
}

export interface BeginRequest extends UserRequest {
  /** 16 random bytes for each sign-in. The same bytes join its open challenge. */
  session: Uint8Array
  /** The default is the user's first method. */
  method?: Method
  /** The program displays the challenge's `number`. Without this, users can't approve in the app. */
  showsNumber?: boolean
  /** After `ASK_PIN`. */
  pin?: string
  /** The language of a call or a text message, such as "de". The default is the user's. */
  language?: string
}

export interface VerifyRequest extends UserRequest {
  /** A code, a recovery code or a bypass code. If PINs are required, the PIN comes first. */
  passcode: string
}

export interface ChangePinRequest extends UserRequest {
  oldPin: string
  /** The user's next code, since the sign-in has used up the last one. */
  code: string
  newPin: string
}

/** Like the other names, it is empty if there is none, or if this library doesn't know the value. */
export type Advice = '' | 'TRY_AGAIN' | 'CHANGE_PIN' | 'OTHER_METHOD' | 'BEGIN_AGAIN' | 'ASK_PIN'
export type Method = '' | 'OATH_TOKEN' | 'PHONE_CALL' | 'TEXT_MESSAGE' | 'APP'

export interface Requirement {
  /** Admit the user, whom a rule exempts. */
  accepted: boolean
  /**
   * After `SECOND_FACTOR`, call `begin` or `verify`. After `EMAIL_LINK`, call `requestSetupLink`.
   * Never offer to enroll after `NO_FACTOR`, which is also the answer after a lost phone.
   */
  kind: '' | 'SECOND_FACTOR' | 'ACCEPT' | 'DENY' | 'LOCKED' | 'NO_FACTOR' | 'EMAIL_LINK'
  /** The rule that has matched, or "permitted_groups". */
  rule: string
  lockedUntil: Date | undefined
  /** The user's groups, after an acceptance. */
  groups: string[]
}

export interface Verification {
  /** Admit the user. */
  accepted: boolean
  advice: Advice
  /** The user's groups, after an acceptance. */
  groups: string[]
}

export interface CodeVerification extends Verification {
  /** After an acceptance: the method that the user has used. `CODE` is an authenticator app or a hardware token. */
  method: '' | 'CODE' | 'TEXT_MESSAGE' | 'RECOVERY_CODE' | 'BYPASS'
  /** After the acceptance of a program's own user: for `addToken` and `issueRecoveryCodes`. It lasts 15 minutes. */
  receipt: string
  /** `RESTORED`: the code was right, but a restore of the cluster has invalidated it. */
  reason: '' | 'RESTORED'
  /** With `RESTORED`: how long the user must wait for a code that works. It is 0 if waiting doesn't help. */
  retryAfterMs: number
}

export interface AddTokenRequest {
  /** Your permanent ID for the account. It is case-sensitive. */
  user: string
  /** The account's name in the app, such as an email address. The default is `user`. */
  label?: string
  /** From `verify` or `confirmToken`. It is needed unless the user has never enrolled. */
  receipt?: string
}

export interface User {
  enabled: boolean
  /** The user has confirmed an authenticator app at some time. */
  hadToken: boolean
  lockedUntil: Date | undefined
  /** The number of unused recovery codes. */
  recoveryCodes: number
  tokens: Token[]
}

export interface Token {
  tokenId: string
  state: '' | 'PENDING' | 'ACTIVE' | 'DISABLED'
  created: Date | undefined
  lastUsed: Date | undefined
}

export interface Challenge extends Verification {
  /** Keep it with the user's name, where the user can change neither: an acceptance doesn't say whose it is. */
  challengeId: string
  /** After `PENDING`, call `await`. After `CHALLENGE`, ask for a code, and call `verify`. */
  decision: '' | 'ACCEPT' | 'REJECT' | 'CHALLENGE' | 'PENDING'
  method: Method
  /** The user's other methods that work now. */
  others: Method[]
  /** The last digits of the phone number, or the name of the device. */
  where: string
  /** Display it unless it is empty. The user must enter it on the phone. */
  number: string
  /** When the challenge expires. */
  until: Date | undefined
  /** For a call: 1 for the first phone, and 2 for the backup phone. */
  attempt: number
  /** The user may also reply to the text message, which `await` reports. */
  reply: boolean
}

/** Says why a call has no result. It never contains a passcode or a PIN. */
export class WatchwordError extends Error {
  constructor(reason: string, problem: string, advice?: string)
  /** A stable identifier from the manual's list of errors, such as `NO_QUORUM`. */
  readonly reason: string
  /** What to do. It may be empty, and is also at the end of `message`. */
  readonly advice: string
}
/** The profile, or one of its files, can't be used. */
export class ProfileError extends WatchwordError { name: 'ProfileError' }
/** No node decided in time. The call may still have used up the code. */
export class UnavailableError extends WatchwordError { name: 'UnavailableError' }
/** The call is invalid or not allowed, or the node has failed to carry it out. */
export class RefusedError extends WatchwordError { name: 'RefusedError' }
