package main

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"log"

	"google.golang.org/grpc"

	pb "signin/watchword/v1"
)

// Screen displays a text to the user, or asks for one.
type Screen interface {
	Show(text string)
	Ask(label string) string
}

// SignIn checks the second factor of a user whose password you have checked. Admit the user only if it returns true.
func SignIn(ctx context.Context, cluster grpc.ClientConnInterface, user, ipAddress string, screen Screen) (bool, error) {
	challenges := pb.NewChallengesClient(cluster)
	client := &pb.ClientInfo{UserAddress: ipAddress}

	required, err := challenges.Assess(ctx, &pb.AssessRequest{
		RequestId: newID(), UserId: user, Client: client, WithoutPasskeys: true,
	})
	if err != nil {
		return false, err
	}
	if required.Kind == pb.RequirementKind_REQUIREMENT_KIND_EMAIL_LINK {
		link, err := challenges.RequestSetupLink(ctx, &pb.RequestSetupLinkRequest{
			RequestId: newID(), UserId: user, Client: client, ByEmail: true,
		})
		if err != nil {
			return false, err
		}
		if link.Granted {
			screen.Show("We emailed you a link. Add a sign-in method there, and then sign in again.")
		}
	}
	if required.Kind != pb.RequirementKind_REQUIREMENT_KIND_SECOND_FACTOR {
		why := fmt.Sprintf("%v by the rule %q", required.Kind, required.Rule)
		return required.Kind == pb.RequirementKind_REQUIREMENT_KIND_ACCEPT || refuse(user, why), nil
	}

	session := randomBytes()
	begin := func(pin string) (*pb.Challenge, error) {
		return challenges.Begin(ctx, &pb.BeginRequest{
			RequestId: newID(), UserId: user, Client: client, Session: session, ShowsNumber: true, Pin: pin,
		})
	}
	challenge, err := begin("")
	if err == nil && challenge.Advice == pb.Advice_ADVICE_ASK_PIN {
		challenge, err = begin(screen.Ask("PIN"))
	}

	// The cluster ends every challenge, so this loop ends too.
	for shown := ""; err == nil && challenge.Decision == pb.Decision_DECISION_PENDING; {
		if text := instruction(challenge); text != shown {
			screen.Show(text)
			shown = text
		}
		challenge, err = challenges.Await(ctx, &pb.AwaitRequest{ChallengeId: challenge.ChallengeId})
	}
	if err != nil {
		return false, err
	}

	needsCode := challenge.Decision == pb.Decision_DECISION_CHALLENGE
	if needsCode || challenge.Advice == pb.Advice_ADVICE_OTHER_METHOD {
		if needsCode && challenge.Method == pb.Method_METHOD_TEXT_MESSAGE {
			screen.Show("We sent a code to " + challenge.Where + ".")
		}
		verified, err := pb.NewAuthenticationClient(cluster).Verify(ctx, &pb.VerifyRequest{
			RequestId: newID(), UserId: user, Client: client, Passcode: screen.Ask("Code"),
		})
		return err == nil && (verified.Decision == pb.Decision_DECISION_ACCEPT || refuse(user, "the code was rejected")), err
	}
	why := fmt.Sprintf("the challenge failed with %v", challenge.Advice)
	return challenge.Decision == pb.Decision_DECISION_ACCEPT || refuse(user, why), nil
}

func refuse(user, why string) bool {
	log.Printf(`Refused %q: %s; "watchword user show" has the details`, user, why)
	return false
}

func instruction(challenge *pb.Challenge) string {
	text := "Approve the request in your app."
	if challenge.Method == pb.Method_METHOD_PHONE_CALL {
		text = "Answer the call to " + challenge.Where + "."
	}
	if challenge.Number != "" {
		text += " Enter the number " + challenge.Number + "."
	}
	return text
}

func newID() string { return hex.EncodeToString(randomBytes()) }

func randomBytes() []byte {
	bytes := make([]byte, 16)
	if _, err := rand.Read(bytes); err != nil {
		panic(err)
	}
	return bytes
}
