// The load generator for single gRPC calls, to Watchword and to etcd alike. generator.py builds and runs it.
// It prints "connected", and at the end one line of JSON. It knows the users of population.py.
package main

import (
	"context"
	"crypto/hmac"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

var (
	kind    = flag.String("kind", "verify", "verify, sign-in (Assess, Begin and Verify) or put")
	dir     = flag.String("dir", "", "the folder of a ClusterUnderTest")
	users   = flag.Int("users", 0, "how many users take turns")
	calls   = flag.Int("calls", 0, "how many to make")
	callers = flag.Int("callers", 1, "how many are in progress at a time")
	rate    = flag.Float64("rate", 0, "how many begin each second; 0 for as many as possible")
	attempt = flag.Duration("attempt", 10*time.Second, "the deadline of an attempt")
)

// raw is a codec for messages that are encoded already, so that neither side needs generated code.
type raw struct{}

func (raw) Marshal(message any) ([]byte, error)   { return []byte(message.(string)), nil }
func (raw) Unmarshal(data []byte, into any) error { *into.(*string) = string(data); return nil }
func (raw) Name() string                          { return "proto" }

// field encodes a string or a message of less than 128 bytes.
func field(number byte, value string) string {
	return string([]byte{number<<3 | 2, byte(len(value))}) + value
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func hotp(user int, counter uint64) string {
	secret := sha256.Sum256([]byte(fmt.Sprint("secret ", user)))
	mac := hmac.New(sha1.New, secret[:20])
	mac.Write(binary.BigEndian.AppendUint64(nil, counter))
	sum := mac.Sum(nil)
	return fmt.Sprintf("%06d", binary.BigEndian.Uint32(sum[sum[19]&15:])&0x7fffffff%1000000)
}

// invoke repeats a failed call unchanged, and returns the response.
func invoke(node *grpc.ClientConn, method, request string) (response string) {
	for began := time.Now(); ; {
		ctx, cancel := context.WithTimeout(context.Background(), *attempt)
		err := node.Invoke(ctx, method, request, &response, grpc.ForceCodec(raw{}))
		cancel()
		if err == nil {
			return response
		} else if time.Since(began) > 30*time.Second {
			log.Fatal(err)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

func call(node *grpc.ClientConn, user int, counter *uint64) {
	name := fmt.Sprintf("user%06d@example.org", user)
	if *kind == "put" { // a token's record has about 100 bytes
		invoke(node, "/etcdserverpb.KV/Put", field(1, name)+field(2, strings.Repeat("v", 100)))
		return
	}
	random := func() string { return fmt.Sprintf("%016x", rand.Uint64()) }
	head := func() string { return field(1, random()+random()) + field(2, name) }
	client := field(1, "bench") + field(2, "192.0.2.1")
	if *kind == "sign-in" {
		invoke(node, "/watchword.v1.Challenges/Assess", head()+field(3, client))
		invoke(node, "/watchword.v1.Challenges/Begin", head()+field(3, random())+field(8, client))
	}
	if hotp(user, *counter) == hotp(user, *counter-1) { // it would count as a replay
		*counter++
	}
	response := invoke(node, "/watchword.v1.Authentication/Verify", head()+field(3, hotp(user, *counter))+field(5, client))
	if *counter++; !strings.HasPrefix(response, "\x08\x01") {
		log.Fatalf("a correct code was rejected: %x", response)
	}
}

func connect() (nodes []*grpc.ClientConn) {
	pair := must(tls.LoadX509KeyPair(*dir+"/bench.pem", *dir+"/bench.key"))
	config := &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(*dir + "/node-1/ca.pem")))
	for _, endpoint := range flag.Args() {
		nodes = append(nodes, must(grpc.Dial(endpoint, grpc.WithTransportCredentials(credentials.NewTLS(config)),
			grpc.WithNoProxy(), grpc.WithBlock(), grpc.WithTimeout(time.Minute))))
	}
	return nodes
}

func main() {
	flag.Parse()
	runtime.GOMAXPROCS(1)
	rand.Seed(time.Now().UnixNano())
	counters, file := make([]uint64, *users), *dir+"/counters.json"
	if stored, err := os.ReadFile(file); err == nil {
		must(0, json.Unmarshal(stored, &counters))
	}
	idle := make(chan int, *users)
	for _, user := range rand.Perm(*users) {
		idle <- user
	}
	nodes, took, ended := connect(), make([]float64, *calls), make([]float64, *calls)
	fmt.Println("connected")
	var group sync.WaitGroup
	var taken atomic.Int64
	start := time.Now()
	for caller := 0; caller < *callers; caller++ {
		group.Add(1)
		go func(node *grpc.ClientConn) {
			defer group.Done()
			for number := taken.Add(1) - 1; number < int64(*calls); number = taken.Add(1) - 1 {
				if *rate > 0 {
					time.Sleep(time.Until(start.Add(time.Duration(float64(number) / *rate * 1e9))))
				}
				user, began := <-idle, time.Now()
				call(node, user, &counters[user])
				took[number], ended[number] = time.Since(began).Seconds(), time.Since(start).Seconds()
				idle <- user
			}
		}(nodes[caller%len(nodes)])
	}
	group.Wait()
	must(0, os.WriteFile(file, must(json.Marshal(counters)), 0o600))
	fmt.Println(string(must(json.Marshal(map[string]any{"took_s": took, "ended_s": ended}))))
}
