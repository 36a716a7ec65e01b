// Takes a user from the first sign-in to a lost phone, at a temporary node: go test
package main

import (
	"bufio"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"watchword"
)

const secret = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ" // from RFC 4226
const firstCode = "755224"

// startNode returns a function that runs an operator's command, and the program's client.
func startNode(t *testing.T) (func(string), *watchword.Client) {
	folder := t.TempDir()
	port := os.Getenv("TEST_PORT")
	if port == "" {
		port = "7600"
	}
	node := exec.Command("watchword", "up", "--dir", "cluster", "--nodes", "1", "--no-samples", "--port", port)
	node.Dir = folder
	node.Stderr = os.Stderr
	output, err := node.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		node.Process.Signal(syscall.SIGTERM)
		io.Copy(io.Discard, output)
		node.Wait()
	})
	for lines := bufio.NewScanner(output); !strings.Contains(lines.Text(), "Ready."); {
		if !lines.Scan() {
			t.Fatal("the node did not start")
		}
	}

	run := func(words string) {
		command := exec.Command("watchword", strings.Fields(words+" --profile cluster")...)
		command.Dir = folder
		if printed, err := command.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, printed)
		}
	}
	run("application add shop --program --password-checked")
	client, err := watchword.Open(filepath.Join(folder, "shop"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return run, client
}

func TestFromANewUserToALostPhone(t *testing.T) {
	run, client := startNode(t)
	ctx := context.Background()
	alice := watchword.AssessRequest{User: "alice"}
	run("user add alice --mail alice@example.org")
	if required, err := client.Assess(ctx, alice); required.Kind != watchword.KindEmailLink {
		t.Fatal("a new user is offered no link:", required, err)
	}

	run("token add alice --type hotp --secret " + secret)
	typed := watchword.VerifyRequest{User: "alice", Passcode: firstCode}
	if verified, err := client.Verify(ctx, typed); !verified.Accepted {
		t.Fatal("the code is not accepted:", err)
	}
	if verified, err := client.Verify(ctx, typed); verified.Accepted || err != nil {
		t.Fatal("the used code is not rejected:", err)
	}

	run("user lost alice --yes")
	if required, err := client.Assess(ctx, alice); required.Kind != watchword.KindNoFactor {
		t.Fatal("the user is not sent to the helpdesk:", required, err)
	}
	if link, err := client.RequestSetupLink(ctx, alice); link.Granted || err != nil {
		t.Fatal("the link is not refused:", err)
	}
}
