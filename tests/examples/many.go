// Replaces the Go example's main.go. Each line "USER CODE" begins a sign-in, and "USER RESULT" reports its end.
package main

import (
	"context"
	"fmt"
	"os"
)

type typed string

func (typed) Show(string)         {}
func (t typed) Ask(string) string { return string(t) }

func main() {
	cluster, err := Connect(os.Args[1], os.Args[2:])
	if err != nil {
		panic(err)
	}
	for {
		var user, code string
		if _, err := fmt.Scanln(&user, &code); err != nil {
			return
		}
		go func() {
			if accepted, err := SignIn(context.Background(), cluster, user, "", typed(code)); err != nil {
				fmt.Println(user, err)
			} else {
				fmt.Println(user, accepted)
			}
		}()
	}
}
