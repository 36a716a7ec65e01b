package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"

	"watchword"
)

// Screen displays a text to the user, or asks for one.
type Screen interface {
	Show(text string)
	Ask(label string) string
}

// SignIn checks the second factor of a user whose password you have checked. Admit the user only if it returns true.
func SignIn(ctx context.Context, client *watchword.Client, user, ipAddress string, screen Screen) (bool, error) {
	who := watchword.AssessRequest{User: user, UserAddress: ipAddress}
	required, err := client.Assess(ctx, who)
	if err != nil {
		return false, err
	}
	if required.Kind == watchword.KindEmailLink {
		link, err := client.RequestSetupLink(ctx, who)
		if link.Granted {
			screen.Show("We emailed you a link. Add a sign-in method there, and then sign in again.")
		}
		return refuse(user, "the user has no method yet"), err
	}
	if required.Kind != watchword.KindSecondFactor {
		return required.Accepted || refuse(user, fmt.Sprintf("%s by the rule %q", required.Kind, required.Rule)), nil
	}

	begin := watchword.BeginRequest{User: user, UserAddress: ipAddress, Session: make([]byte, 16), ShowsNumber: true}
	if _, err := rand.Read(begin.Session); err != nil {
		return false, err
	}
	challenge, err := client.Begin(ctx, begin)
	if challenge.Advice == watchword.AdviceAskPIN {
		begin.PIN = screen.Ask("PIN")
		challenge, err = client.Begin(ctx, begin)
	}

	// The cluster ends every challenge, and an error leaves no decision, so this loop ends too.
	for shown := ""; challenge.Decision == watchword.DecisionPending; {
		if text := instruction(challenge); text != shown {
			screen.Show(text)
			shown = text
		}
		challenge, err = client.Await(ctx, watchword.AwaitRequest{ChallengeID: challenge.ChallengeID})
	}
	if err != nil {
		return false, err
	}

	needsCode := challenge.Decision == watchword.DecisionChallenge
	if needsCode || challenge.Advice == watchword.AdviceOtherMethod {
		if needsCode && challenge.Method == watchword.MethodTextMessage {
			screen.Show("We sent a code to " + challenge.Where + ".")
		}
		typed := watchword.VerifyRequest{User: user, UserAddress: ipAddress, Passcode: screen.Ask("Code")}
		if typed.Passcode == "" {
			return refuse(user, "the code is empty"), nil
		}
		verified, err := client.Verify(ctx, typed)
		if verified.Method == watchword.ProofRecoveryCode {
			screen.Show("You used a recovery code.")
		}
		return verified.Accepted || refuse(user, "the code was not accepted"), err
	}
	return challenge.Accepted || refuse(user, "the challenge failed"), nil
}

func refuse(user, why string) bool {
	log.Printf(`Refused %q: %s; "watchword user show" has the details`, user, why)
	return false
}

func instruction(challenge watchword.Challenge) string {
	text := "Approve the request in your app."
	if challenge.Method == watchword.MethodPhoneCall {
		text = "Answer the call to " + challenge.Where + "."
	}
	if challenge.Number != "" {
		text += " Enter the number " + challenge.Number + "."
	}
	return text
}
