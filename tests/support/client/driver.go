// Makes the calls that libraries.py asks for, all at the same time: driver FOLDER [TIMEOUT_MS]
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"reflect"
	"time"

	"watchword"
)

type call func(context.Context, []byte) (any, error)

var kinds = map[error]string{
	watchword.ErrProfile: "ProfileError", watchword.ErrUnavailable: "UnavailableError",
	watchword.ErrRefused: "RefusedError", context.Canceled: "Canceled",
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func decoding[Request, Result any](method func(context.Context, Request) (Result, error)) call {
	return func(ctx context.Context, fields []byte) (any, error) {
		var request Request
		must(0, json.Unmarshal(fields, &request))
		return method(ctx, request)
	}
}

func report(id int, result any, err error) {
	line := map[string]any{"id": id, "result": result}
	if err != nil {
		if result != nil && !reflect.ValueOf(result).IsZero() {
			panic("an error came with a result")
		}
		own := err.(*watchword.Error)
		line["error"] = map[string]string{
			"kind": kinds[errors.Unwrap(err)], "reason": own.Reason, "advice": own.Advice, "message": err.Error(),
		}
	}
	fmt.Println(string(must(json.Marshal(line))))
}

func main() {
	client, err := watchword.Open(os.Args[1])
	report(0, nil, err)
	all, cancelAll := context.WithCancel(context.Background())
	defer cancelAll()
	calls := map[string]call{
		"Assess": decoding(client.Assess), "Begin": decoding(client.Begin), "Await": decoding(client.Await),
		"Verify": decoding(client.Verify), "ChangePin": decoding(client.ChangePIN),
		"RequestSetupLink": decoding(client.RequestSetupLink),
		"Cancel": decoding(func(ctx context.Context, r watchword.AwaitRequest) (any, error) {
			return nil, client.Cancel(ctx, r.ChallengeID)
		}),
		"AddToken": decoding(client.AddToken),
		"GetUser": decoding(func(ctx context.Context, r watchword.VerifyRequest) (watchword.User, error) {
			return client.GetUser(ctx, r.User)
		}),
		"ReportLost": decoding(func(ctx context.Context, r watchword.VerifyRequest) (any, error) {
			return nil, client.ReportLost(ctx, r.User)
		}),
		"DeleteUser": decoding(func(ctx context.Context, r watchword.VerifyRequest) (any, error) {
			return nil, client.DeleteUser(ctx, r.User)
		}),
		"HasQuorum": func(ctx context.Context, _ []byte) (any, error) {
			return map[string]bool{"quorum": client.HasQuorum(ctx)}, nil
		},
		"Close":         func(context.Context, []byte) (any, error) { return nil, client.Close() },
		"CancelContext": func(context.Context, []byte) (any, error) { cancelAll(); return nil, nil },
	}
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var line struct {
			ID     int
			Method string
			Fields json.RawMessage
		}
		must(0, input.Decode(&line))
		go func(ctx context.Context) {
			if len(os.Args) > 2 {
				limited, cancel := context.WithTimeout(ctx, must(time.ParseDuration(os.Args[2]+"ms")))
				defer cancel()
				ctx = limited
			}
			result, err := calls[line.Method](ctx, line.Fields)
			report(line.ID, result, err)
		}(all)
	}
}
