package watchword

import (
	"strings"
	"time"

	"watchword/internal/wire"
)

// Requirement is what the access rules require of a user.
type Requirement struct {
	Accepted    bool // admit the user, whom a rule exempts
	Kind        Kind
	Rule        string    // the rule that has matched, or "permitted_groups"
	LockedUntil time.Time // with KindLocked
	Groups      []string  // after an acceptance
}

// Challenge is the state of a phone call, a text message or an approval.
type Challenge struct {
	Accepted    bool   // admit the user for whom it was begun
	ChallengeID string // keep it with the user's name, where the user can change neither
	Decision    Decision
	Advice      Advice
	Method      Method
	Others      []Method  // the user's other methods that work now
	Where       string    // the last digits of the phone number, or the name of the device
	Number      string    // display it unless it is empty; the user must enter it on the phone
	Until       time.Time // when the challenge expires
	Attempt     int       // for a call: 1 for the first phone, and 2 for the backup phone
	Reply       bool      // the user may also reply to the text message, which Await reports
	Groups      []string  // after an acceptance
}

// Verification is the decision about a code.
type Verification struct {
	Accepted   bool // admit the user
	Advice     Advice
	Groups     []string // after an acceptance
	Method     Proof    // after an acceptance: the method that the user has used
	Receipt    string   // after the acceptance of a program's own user: for AddToken and IssueRecoveryCodes
	Reason     Reason
	RetryAfter time.Duration // with ReasonRestored: until a code works again; 0 if waiting doesn't help
}

// Reason says why a code was rejected. It is empty unless the program may know.
type Reason string

// ReasonRestored means that the code was right, but a restore of the cluster has invalidated it.
const ReasonRestored Reason = "RESTORED"

// SetupLink says whether a link is emailed. The rules may offer none, or the user may have asked too often.
type SetupLink struct {
	Granted bool
}

// PINChange says whether the new PIN is in use.
type PINChange struct {
	Changed bool
	Advice  Advice
}

// Kind is the kind of a Requirement. Like the other names, it is empty if this library doesn't know the value.
type Kind string

// The kinds of requirements.
const (
	KindSecondFactor Kind = "SECOND_FACTOR" // continue with Begin or Verify
	KindAccept       Kind = "ACCEPT"
	KindDeny         Kind = "DENY"
	KindLocked       Kind = "LOCKED"
	KindNoFactor     Kind = "NO_FACTOR"  // the user must ask the helpdesk; never offer to enroll
	KindEmailLink    Kind = "EMAIL_LINK" // call RequestSetupLink
)

// Decision says how a Challenge has ended, or how it continues.
type Decision string

// The decisions.
const (
	DecisionAccept    Decision = "ACCEPT"
	DecisionReject    Decision = "REJECT"
	DecisionChallenge Decision = "CHALLENGE" // ask for a code, and call Verify
	DecisionPending   Decision = "PENDING"   // call Await
)

// Method is a sign-in method.
type Method string

// The methods that work in a program.
const (
	MethodOATHToken   Method = "OATH_TOKEN" // a code from an authenticator app or a hardware token
	MethodPhoneCall   Method = "PHONE_CALL"
	MethodTextMessage Method = "TEXT_MESSAGE"
	MethodApp         Method = "APP" // an approval in the Watchword app
)

// Proof is the kind of code that Verify has accepted.
type Proof string

// The kinds of codes.
const (
	ProofCode         Proof = "CODE" // from an authenticator app or a hardware token
	ProofTextMessage  Proof = "TEXT_MESSAGE"
	ProofRecoveryCode Proof = "RECOVERY_CODE"
	ProofBypass       Proof = "BYPASS" // a bypass code from the helpdesk
)

// Advice says how a sign-in can continue.
type Advice string

// The kinds of advice.
const (
	AdviceTryAgain    Advice = "TRY_AGAIN"
	AdviceChangePIN   Advice = "CHANGE_PIN"   // after an acceptance: call ChangePIN
	AdviceOtherMethod Advice = "OTHER_METHOD" // ask for a code, or call Begin with one of Challenge.Others
	AdviceBeginAgain  Advice = "BEGIN_AGAIN"
	AdviceAskPIN      Advice = "ASK_PIN" // repeat Begin with the user's PIN
)

// Only an explicit acceptance admits a user (rule 3). After an error, the answer is empty, and so is the result.

func requirementOf(answer *wire.Requirement) Requirement {
	return Requirement{
		Accepted:    answer.Kind == wire.RequirementKind_REQUIREMENT_KIND_ACCEPT,
		Kind:        Kind(nameOf(wire.RequirementKind_name, int32(answer.Kind))),
		Rule:        answer.Rule,
		LockedUntil: timeOf(answer.LockedUntilMs),
		Groups:      groupsOf(answer.Group, answer.FurtherGroups),
	}
}

func challengeOf(answer *wire.Challenge) Challenge {
	var others []Method
	for _, each := range answer.Others {
		if name := nameOf(wire.Method_name, int32(each)); name != "" {
			others = append(others, Method(name))
		}
	}
	return Challenge{
		Accepted:    answer.Decision == wire.Decision_DECISION_ACCEPT,
		ChallengeID: answer.ChallengeId,
		Decision:    Decision(nameOf(wire.Decision_name, int32(answer.Decision))),
		Advice:      adviceOf(answer.Advice),
		Method:      Method(nameOf(wire.Method_name, int32(answer.Method))),
		Others:      others,
		Where:       answer.Where,
		Number:      answer.Number,
		Until:       timeOf(answer.UntilMs),
		Attempt:     int(answer.Attempt),
		Reply:       answer.Reply,
		Groups:      groupsOf(answer.Group, answer.FurtherGroups),
	}
}

func verificationOf(answer *wire.VerifyResponse) Verification {
	return Verification{
		Accepted:   answer.Decision == wire.Decision_DECISION_ACCEPT,
		Advice:     adviceOf(answer.Advice),
		Groups:     groupsOf(answer.Group, answer.FurtherGroups),
		Method:     Proof(nameOf(wire.Proof_name, int32(answer.Method))),
		Receipt:    answer.Receipt,
		Reason:     Reason(nameOf(wire.Reason_name, int32(answer.Reason))),
		RetryAfter: time.Duration(answer.RetryAfterMs) * time.Millisecond,
	}
}

func adviceOf(advice wire.Advice) Advice { return Advice(nameOf(wire.Advice_name, int32(advice))) }

// nameOf returns the name of an enum's value without its prefix.
func nameOf(names map[int32]string, value int32) string {
	if value == 0 {
		return ""
	}
	return strings.TrimPrefix(names[value], strings.TrimSuffix(names[0], "UNSPECIFIED"))
}

func timeOf(unixMs int64) time.Time {
	if unixMs == 0 {
		return time.Time{}
	}
	return time.UnixMilli(unixMs)
}

func groupsOf(first, further string) (groups []string) {
	for _, each := range append([]string{first}, strings.Split(further, "; ")...) {
		if each != "" {
			groups = append(groups, each)
		}
	}
	return groups
}
