// Signs users in at a terminal: signin FOLDER
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"

	"watchword"
)

type terminal struct{ lines *bufio.Scanner }

func (terminal) Show(text string) { fmt.Println(text) }

func (t terminal) Ask(label string) string {
	fmt.Print(label + ": ")
	if !t.lines.Scan() {
		os.Exit(0)
	}
	return t.lines.Text()
}

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("Usage: signin FOLDER")
	}
	client, err := watchword.Open(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	screen := terminal{bufio.NewScanner(os.Stdin)}
	for {
		user := screen.Ask("Username")
		// Your program checks the password here, and takes the IP address from the user's connection.
		ipAddress := screen.Ask("IP address")
		switch accepted, err := SignIn(context.Background(), client, user, ipAddress, screen); {
		case err != nil:
			screen.Show("Failed: " + err.Error())
		case accepted:
			screen.Show("Accepted.")
		default:
			screen.Show("Rejected.")
		}
	}
}
