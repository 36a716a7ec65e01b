package watchword

import (
	"context"
	"crypto/rand"
	"encoding/hex"

	"watchword/internal/wire"
)

const awaitMethod = "Challenges/Await"

// AssessRequest names the user whose password the program has checked.
type AssessRequest struct {
	User        string // in every request: the name that "watchword user list" shows
	UserAddress string // in every request: the user's own IP address, if you know it
	NeedsFactor bool   // no rule may exempt the user, for example before a payment
}

// Assess asks what the access rules require of a user.
func (c *Client) Assess(ctx context.Context, r AssessRequest) (Requirement, error) {
	var answer wire.Requirement
	err := c.call(ctx, "Challenges/Assess", &wire.AssessRequest{
		RequestId: newID(), UserId: r.User, Client: from(r.UserAddress), NeedsFactor: r.NeedsFactor, WithoutPasskeys: true,
	}, &answer)
	return requirementOf(&answer), err
}

// RequestSetupLink emails a link to a new user, after KindEmailLink. It never admits the user.
func (c *Client) RequestSetupLink(ctx context.Context, r AssessRequest) (SetupLink, error) {
	var answer wire.RequestSetupLinkResponse
	err := c.call(ctx, "Challenges/RequestSetupLink", &wire.RequestSetupLinkRequest{
		RequestId: newID(), UserId: r.User, Client: from(r.UserAddress), NeedsFactor: r.NeedsFactor, ByEmail: true,
	}, &answer)
	return SetupLink{Granted: answer.Granted}, err
}

// BeginRequest describes a challenge.
type BeginRequest struct {
	User        string
	UserAddress string
	Session     []byte // 16 random bytes for each sign-in; the same bytes join its open challenge
	Method      Method // the default is the user's first method
	ShowsNumber bool   // the program displays Challenge.Number; without this, users can't approve in the app
	PIN         string // after AdviceAskPIN
	Language    string // of a call or a text message, such as "de"; the default is the user's
}

// Begin starts a phone call, a text message or an approval, or says that the user must enter a code.
func (c *Client) Begin(ctx context.Context, r BeginRequest) (Challenge, error) {
	method, isKnown := wire.Method_value["METHOD_"+string(r.Method)]
	if !isKnown && r.Method != "" {
		return Challenge{}, invalid("the method is unknown")
	}
	var answer wire.Challenge
	err := c.call(ctx, "Challenges/Begin", &wire.BeginRequest{
		RequestId: newID(), UserId: r.User, Client: from(r.UserAddress), Session: append([]byte(nil), r.Session...),
		Method: wire.Method(method), ShowsNumber: r.ShowsNumber, Pin: r.PIN, Language: r.Language,
	}, &answer)
	return challengeOf(&answer), err
}

// AwaitRequest names a challenge that this program has begun.
type AwaitRequest struct {
	ChallengeID string
	Attempt     int // with Challenge.Attempt, the call also returns when the next phone rings
}

// Await waits for the user, for a second or two. Repeat it while the decision is DecisionPending.
func (c *Client) Await(ctx context.Context, r AwaitRequest) (Challenge, error) {
	var answer wire.Challenge
	err := c.call(ctx, awaitMethod, &wire.AwaitRequest{ChallengeId: r.ChallengeID, Attempt: uint32(r.Attempt)}, &answer)
	return challengeOf(&answer), err
}

// Cancel ends a challenge because the user has left, or has chosen another method.
func (c *Client) Cancel(ctx context.Context, challengeID string) error {
	request := &wire.CancelRequest{RequestId: newID(), ChallengeId: challengeID}
	return c.call(ctx, "Challenges/Cancel", request, &wire.CancelResponse{})
}

// VerifyRequest has what a user has typed.
type VerifyRequest struct {
	User        string
	UserAddress string
	Passcode    string // a code, a recovery code or a bypass code; if PINs are required, the PIN comes first
}

// Verify checks a code. The cluster accepts each code only once.
// An empty code, or one of over 128 bytes, is an error with the reason INVALID_FIELD.
func (c *Client) Verify(ctx context.Context, r VerifyRequest) (Verification, error) {
	var answer wire.VerifyResponse
	err := c.call(ctx, "Authentication/Verify", &wire.VerifyRequest{
		RequestId: newID(), UserId: r.User, Client: from(r.UserAddress), Passcode: r.Passcode,
	}, &answer)
	return verificationOf(&answer), err
}

// ChangePINRequest has a new PIN, and the proof that the user may set it.
type ChangePINRequest struct {
	User        string
	UserAddress string
	OldPIN      string
	Code        string // the user's next code, since the sign-in has used up the last one
	NewPIN      string
}

// ChangePIN replaces a user's PIN, after AdviceChangePIN. A rejection counts as a failed sign-in.
func (c *Client) ChangePIN(ctx context.Context, r ChangePINRequest) (PINChange, error) {
	var answer wire.ChangePinResponse
	err := c.call(ctx, "Authentication/ChangePin", &wire.ChangePinRequest{
		RequestId: newID(), UserId: r.User, Client: from(r.UserAddress), OldPin: r.OldPIN, Code: r.Code, NewPin: r.NewPIN,
	}, &answer)
	return PINChange{Changed: answer.Decision == wire.Decision_DECISION_ACCEPT, Advice: adviceOf(answer.Advice)}, err
}

func from(userAddress string) *wire.ClientInfo { return &wire.ClientInfo{UserAddress: userAddress} }

func newID() string {
	var random [16]byte
	if _, err := rand.Read(random[:]); err != nil {
		return "" // the cluster refuses such a request
	}
	return hex.EncodeToString(random[:])
}
