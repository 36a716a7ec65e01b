import { randomBytes, randomUUID } from 'node:crypto'

// Checks the second factor of a user whose password you have checked. Admit the user only if the result is true.
// `screen.show(text)` displays a text, and `screen.ask(label)` resolves to what the user types.
export async function signIn(cluster, user, ipAddress, screen) {
  const request = fields => ({ request_id: randomUUID(), user_id: user, client: { user_address: ipAddress }, ...fields })

  const { kind, rule } = await cluster.call('Challenges', 'Assess', request({ without_passkeys: true }))
  if (kind === 'REQUIREMENT_KIND_EMAIL_LINK') {
    const { granted } = await cluster.call('Challenges', 'RequestSetupLink', request({ by_email: true }))
    if (granted) screen.show('We emailed you a link. Add a sign-in method there, and then sign in again.')
  }
  if (kind === 'REQUIREMENT_KIND_ACCEPT') return true
  if (kind !== 'REQUIREMENT_KIND_SECOND_FACTOR') return refuse(user, `${kind} by the rule "${rule}"`)

  const session = randomBytes(16)
  const begin = pin => cluster.call('Challenges', 'Begin', request({ session, shows_number: true, pin }))
  let challenge = await begin('')
  if (challenge.advice === 'ADVICE_ASK_PIN') challenge = await begin(await screen.ask('PIN'))

  // The cluster ends every challenge, so this loop ends too.
  let shown
  while (challenge.decision === 'DECISION_PENDING') {
    const text = instruction(challenge)
    if (text !== shown) screen.show(text)
    shown = text
    challenge = await cluster.call('Challenges', 'Await', { challenge_id: challenge.challenge_id })
  }

  if (challenge.decision === 'DECISION_CHALLENGE' || challenge.advice === 'ADVICE_OTHER_METHOD') {
    const isTexted = challenge.decision === 'DECISION_CHALLENGE' && challenge.method === 'METHOD_TEXT_MESSAGE'
    if (isTexted) screen.show(`We sent a code to ${challenge.where}.`)
    const { decision } = await cluster.call('Authentication', 'Verify', request({ passcode: await screen.ask('Code') }))
    return decision === 'DECISION_ACCEPT' || refuse(user, 'the code was rejected')
  }
  return challenge.decision === 'DECISION_ACCEPT' || refuse(user, `the challenge failed with ${challenge.advice}`)
}

function refuse(user, why) {
  console.error(`Refused ${JSON.stringify(user)}: ${why}; "watchword user show" has the details`)
  return false
}

function instruction({ method, where, number }) {
  const text = method === 'METHOD_PHONE_CALL' ? `Answer the call to ${where}.` : 'Approve the request in your app.'
  return number ? `${text} Enter the number ${number}.` : text
}
