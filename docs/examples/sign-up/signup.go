// Adds a new user with an authenticator app and recovery codes: go run signup.go USER
package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"
	"time"
)

type fields map[string]any

// answer has the fields that this program reads, of responses and of errors.
type answer struct {
	TokenID, URI    string
	Codes           []string
	Reason, Message string
}

var web = http.Client{Timeout: 15 * time.Second}

func call(method string, sent fields) (received answer, err error) {
	body, err := json.Marshal(sent)
	if err != nil {
		return received, err
	}
	request, err := http.NewRequest("POST", os.Getenv("WATCHWORD_URL")+"/api/v1/"+method, bytes.NewReader(body))
	if err != nil {
		return received, err
	}
	request.Header.Set("Authorization", "Bearer "+os.Getenv("WATCHWORD_KEY"))
	request.Header.Set("Content-Type", "application/json")
	response, err := web.Do(request)
	if err != nil {
		return received, err
	}
	defer response.Body.Close()
	err = json.NewDecoder(response.Body).Decode(&received)
	if response.StatusCode != http.StatusOK {
		return received, fmt.Errorf("%s: %s (%s)", received.Reason, received.Message, response.Status)
	}
	return received, err
}

func confirm(tokenID string, lines *bufio.Scanner) error {
	for {
		fmt.Print("Code: ")
		if !lines.Scan() {
			return errors.New("the user has left")
		}
		received, err := call("Administration/ConfirmToken", fields{"tokenId": tokenID, "code": lines.Text()})
		if received.Reason != "CODE_NOT_ACCEPTED" && received.Reason != "INVALID_FIELD" {
			return err
		}
		fmt.Println("That code is wrong.")
	}
}

// Call signUp only while you create the account, and create none if it fails.
func signUp(user string) error {
	if _, err := call("Administration/AddUser", fields{"userId": user}); err != nil {
		return err // never continue after USER_EXISTS
	}
	token, err := call("Administration/AddToken", fields{"userId": user, "type": "TOKEN_TYPE_TOTP", "pending": true})
	if err != nil {
		return err
	}
	fmt.Println("Show this as a QR code:", token.URI)
	if err := confirm(token.TokenID, bufio.NewScanner(os.Stdin)); err != nil {
		return err
	}
	recovery, err := call("Administration/IssueRecoveryCodes", fields{"userId": user})
	if err != nil {
		return err
	}
	fmt.Println("Save these recovery codes:", strings.Join(recovery.Codes, " "))
	return nil
}

func main() {
	if err := signUp(os.Args[1]); err != nil {
		log.Fatal(err)
	}
}
