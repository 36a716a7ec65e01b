package watchword

import (
	"context"
	"time"

	"watchword/internal/wire"
)

// The calls in this file are for a program with users of its own: see "watchword application add --own-users".
// There, a user's name is the program's permanent ID for the account, and is case-sensitive.

// AddUser adds a user who has no method yet. If the name is taken, the error has the reason USER_EXISTS.
func (c *Client) AddUser(ctx context.Context, user string) error {
	return c.call(ctx, "Administration/AddUser", &wire.AddUserRequest{RequestId: newID(), UserId: user}, &wire.AddUserResponse{})
}

// User is what a program may know about its own user.
type User struct {
	Enabled       bool
	HadToken      bool      // the user has confirmed an authenticator app at some time
	LockedUntil   time.Time // zero unless the user is locked out
	RecoveryCodes int       // the number of unused ones
	Tokens        []Token
}

// Token is an authenticator app.
type Token struct {
	TokenID  string
	State    TokenState
	Created  time.Time
	LastUsed time.Time
}

// TokenState says whether a token's codes are accepted.
type TokenState string

// The states of tokens.
const (
	TokenPending  TokenState = "PENDING" // until ConfirmToken
	TokenActive   TokenState = "ACTIVE"
	TokenDisabled TokenState = "DISABLED"
)

// GetUser describes a user. If there is none, the error has the reason NO_SUCH_USER.
func (c *Client) GetUser(ctx context.Context, user string) (User, error) {
	var answer wire.GetUserResponse
	err := c.call(ctx, "Administration/GetUser", &wire.GetUserRequest{UserId: user}, &answer)
	found := User{
		Enabled:       answer.User.GetState() == wire.UserState_USER_STATE_ENABLED,
		HadToken:      answer.User.GetHadToken(),
		LockedUntil:   timeOf(answer.User.GetLockout().GetLockedUntilMs()),
		RecoveryCodes: int(answer.User.GetRecoveryCodes()),
	}
	for _, token := range answer.Tokens {
		state := TokenState(nameOf(wire.TokenState_name, int32(token.State)))
		found.Tokens = append(found.Tokens, Token{token.TokenId, state, timeOf(token.CreatedMs), timeOf(token.LastUsedMs)})
	}
	return found, err
}

// DeleteUser deletes a user for good.
func (c *Client) DeleteUser(ctx context.Context, user string) error {
	request := &wire.DeleteUserRequest{RequestId: newID(), UserId: user}
	return c.call(ctx, "Administration/DeleteUser", request, &wire.DeleteUserResponse{})
}

// AddTokenRequest describes a new authenticator app.
type AddTokenRequest struct {
	User    string
	Label   string // the account's name in the app; the default is User
	Receipt string // from Verify or ConfirmToken; needed unless the user has never enrolled
}

// NewToken is an authenticator app that waits 15 minutes for its first code.
type NewToken struct {
	TokenID string
	URI     string // show it as a QR code; it contains the secret
}

// AddToken begins the enrollment of an authenticator app, in the place of any earlier one that was not confirmed.
func (c *Client) AddToken(ctx context.Context, r AddTokenRequest) (NewToken, error) {
	var answer wire.AddTokenResponse
	err := c.call(ctx, "Administration/AddToken", &wire.AddTokenRequest{
		RequestId: newID(), UserId: r.User, Type: wire.TokenType_TOKEN_TYPE_TOTP, Pending: true,
		Label: r.Label, Receipt: r.Receipt,
	}, &answer)
	return NewToken{answer.TokenId, answer.Uri}, err
}

// ConfirmToken activates an app with its first code, and returns a receipt.
// A wrong code is an error with the reason CODE_NOT_ACCEPTED.
func (c *Client) ConfirmToken(ctx context.Context, tokenID, code string) (receipt string, err error) {
	var answer wire.ConfirmTokenResponse
	request := &wire.ConfirmTokenRequest{RequestId: newID(), TokenId: tokenID, Code: code}
	err = c.call(ctx, "Administration/ConfirmToken", request, &answer)
	return answer.Receipt, err
}

// DeleteToken deletes an app for good. If it was confirmed, this also ends the user's receipt.
func (c *Client) DeleteToken(ctx context.Context, tokenID string) error {
	request := &wire.DeleteTokenRequest{RequestId: newID(), TokenId: tokenID}
	return c.call(ctx, "Administration/DeleteToken", request, &wire.DeleteTokenResponse{})
}

// IssueRecoveryCodes replaces a user's recovery codes. No later call shows them.
func (c *Client) IssueRecoveryCodes(ctx context.Context, user, receipt string) ([]string, error) {
	var answer wire.IssueRecoveryCodesResponse
	request := &wire.IssueRecoveryCodesRequest{RequestId: newID(), UserId: user, Receipt: receipt}
	err := c.call(ctx, "Administration/IssueRecoveryCodes", request, &answer)
	return answer.Codes, err
}

// ReportLost revokes all of a user's apps and recovery codes. The user then needs a bypass code from the helpdesk.
func (c *Client) ReportLost(ctx context.Context, user string) error {
	request := &wire.ReportLostRequest{RequestId: newID(), UserId: user}
	return c.call(ctx, "Administration/ReportLost", request, &wire.ReportLostResponse{})
}
