import { randomBytes } from 'node:crypto'

// Checks the second factor of a user whose password you have checked. Admit the user only if the result is true.
// `screen.show(text)` displays a text, and `screen.ask(label)` resolves to what the user types.
export async function signIn(client, user, userAddress, screen) {
  const who = { user, userAddress }
  const { accepted, kind, rule } = await client.assess(who)
  if (kind === 'EMAIL_LINK' && (await client.requestSetupLink(who)).granted) {
    screen.show('We emailed you a link. Add a sign-in method there, and then sign in again.')
  }
  if (kind !== 'SECOND_FACTOR') return accepted || refuse(user, `${kind} by the rule "${rule}"`)

  const begin = { ...who, session: randomBytes(16), showsNumber: true }
  let challenge = await client.begin(begin)
  if (challenge.advice === 'ASK_PIN') challenge = await client.begin({ ...begin, pin: await screen.ask('PIN') })

  // The cluster ends every challenge, so this loop ends too.
  let shown
  while (challenge.decision === 'PENDING') {
    const text = instruction(challenge)
    if (text !== shown) screen.show(text)
    shown = text
    challenge = await client.await(challenge)
  }

  const needsCode = challenge.decision === 'CHALLENGE'
  if (needsCode || challenge.advice === 'OTHER_METHOD') {
    if (needsCode && challenge.method === 'TEXT_MESSAGE') screen.show(`We sent a code to ${challenge.where}.`)
    const passcode = await screen.ask('Code')
    if (!passcode) return refuse(user, 'the code is empty')
    const verified = await client.verify({ ...who, passcode })
    if (verified.method === 'RECOVERY_CODE') screen.show('You used a recovery code.')
    return verified.accepted || refuse(user, 'the code was not accepted')
  }
  return challenge.accepted || refuse(user, 'the challenge failed')
}

function refuse(user, why) {
  console.error(`Refused ${JSON.stringify(user)}: ${why}; "watchword user show" has the details`)
  return false
}

function instruction({ method, where, number }) {
  const text = method === 'PHONE_CALL' ? `Answer the call to ${where}.` : 'Approve the request in your app.'
  return number ? `${text} Enter the number ${number}.` : text
}
