package watchword

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"watchword/internal/wire"
)

// The kinds of errors, for errors.Is. A call whose context is canceled has context.Canceled instead.
var (
	// ErrProfile means that the profile, or one of its files, can't be used.
	ErrProfile = errors.New("the profile can't be used")
	// ErrUnavailable means that no node decided in time. The call may still have used up the code.
	ErrUnavailable = errors.New("no node decided in time")
	// ErrRefused means that the call is invalid or not allowed, or that the node has failed to carry it out.
	ErrRefused = errors.New("the call was refused")
)

const noAddress = "DNS gives no address for that name"

// Error says why a call has no result. It never contains a passcode or a PIN.
type Error struct {
	Reason  string // a stable identifier from the manual's list of errors, such as "NO_QUORUM"
	Message string // what is wrong
	Advice  string // what to do; it may be empty
	kind    error
}

func (e *Error) Error() string {
	return strings.TrimSuffix(e.Reason+": "+e.Message+"; "+e.Advice, "; ")
}

// Unwrap returns the kind of the error.
func (e *Error) Unwrap() error { return e.kind }

func closedError() *Error {
	return &Error{"CLOSED", "the client is closed", "open a new one", ErrUnavailable}
}

func deadlineError(address string) *Error {
	return &Error{"DEADLINE", "no answer in time from " + address, "check `watchword status`", ErrUnavailable}
}

// failure is the end of an attempt without a response.
type failure struct {
	err        *Error
	code       codes.Code
	isFromNode bool // and not from gRPC on this machine
	hasCause   bool // the error says why there is no connection
	retryAfter time.Duration
}

// rank is higher for a failure that explains more.
func (f *failure) rank() int {
	switch {
	case f.err.Reason == olderIncarnation:
		return 3
	case f.isFromNode:
		return 2
	case f.hasCause:
		return 1
	}
	return 0
}

// failureOf reads the details of a status (rule 4).
func failureOf(ended *status.Status, address string) *failure {
	message := fmt.Sprintf("the call to %s ended with %v (%s)", address, ended.Code(), ended.Message())
	f := &failure{code: ended.Code(), err: &Error{"UNEXPECTED", message, "see the log of that node", ErrRefused}}
	switch f.code {
	case codes.DeadlineExceeded:
		f.err = deadlineError(address)
	case codes.ResourceExhausted:
		f.err = &Error{"OVERLOADED", message, "try again later", ErrUnavailable}
	case codes.Unavailable, codes.Aborted, codes.Canceled:
		f.err = &Error{"NO_CONNECTION", message, "check the node, and the endpoints in the profile", ErrUnavailable}
		if explained := explainNoConnection(ended.Message(), address); explained != nil {
			f.err = explained
			f.hasCause = true
		}
	}
	for _, detail := range ended.Proto().GetDetails() {
		f.isFromNode = true
		holds := func(name string, into proto.Message) bool {
			return strings.HasSuffix(detail.TypeUrl, "/google.rpc."+name) && proto.Unmarshal(detail.Value, into) == nil
		}
		if info := new(wire.ErrorInfo); holds("ErrorInfo", info) {
			advice := info.Metadata["next"]
			f.err = &Error{info.Reason, strings.TrimSuffix(ended.Message(), "; "+advice), advice, f.err.kind}
		} else if retry := new(wire.RetryInfo); holds("RetryInfo", retry) {
			f.retryAfter = time.Duration(retry.RetryDelay.GetSeconds()*1e9 + int64(retry.RetryDelay.GetNanos()))
		}
	}
	return f
}

// explainNoConnection returns the error for a cause that has a remedy of its own, or else nil.
// gRPC reports the errors of TLS and DNS only as text.
func explainNoConnection(text, address string) *Error {
	var message, advice string
	switch {
	case strings.Contains(text, "x509: certificate has expired or is not yet valid"):
		message = "the certificate of " + address + " has expired or is not valid yet, according to this machine's clock"
		advice = "if the clock is right, stop that node and run `watchword node renew --dir NODE_DIR` there"
	case strings.Contains(text, "x509: "):
		message = address + " has a certificate that the profile's CA did not issue, or not for this address"
		advice = "use the profile of that cluster, and an address that is in the node's certificate; " +
			"list a load balancer's in nodes.certificate_names of the site file; " +
			"if the node's IP address has changed, run `watchword diagnose` on its machine"
	case strings.Contains(text, noAddress):
		message = "no connection to " + address + " (" + noAddress + ")"
		advice = "check that name, and the name servers in /etc/resolv.conf"
	default:
		return nil
	}
	return &Error{"NO_CONNECTION", message, advice, ErrUnavailable}
}

func invalid(message string) *Error {
	return &Error{"INVALID_ARGUMENT", message, "", ErrRefused}
}
