package watchword

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/BurntSushi/toml"
)

const fileBytesMax, endpointsMax = 1 << 20, 64

var endpointPattern = regexp.MustCompile(`^(?:\[[0-9A-Fa-f:.]+\]|[\w.-]+):(\d{1,5})$`)

// profile is a client.toml, with absolute paths.
type profile struct {
	Endpoints       []string `toml:"endpoints"`
	CAFile          string   `toml:"ca_file"`
	CertificateFile string   `toml:"certificate_file"`
	KeyFile         string   `toml:"key_file"`
	incarnationFile string
}

// identity is the client's certificate and key with the cluster's CA. The digest changes with their files.
type identity struct {
	tls    *tls.Config
	digest [sha256.Size]byte
}

func readProfile(path string) (*profile, error) {
	wrong := func(problem any) error {
		message := fmt.Sprintf("the profile %s can't be used (%v)", path, problem)
		return &Error{"PROFILE", message, "name the folder from `watchword application add`, or correct it", ErrProfile}
	}
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, wrong(err)
	}
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		path = filepath.Join(path, "client.toml")
	}
	text, err := readLimited(path)
	if err != nil {
		return nil, wrong(err)
	}
	p := &profile{incarnationFile: strings.TrimSuffix(path, filepath.Ext(path)) + ".incarnation"}
	if toml.Unmarshal(text, p) != nil { // its error could quote a key file that was named by mistake
		return nil, wrong("it is not a profile in TOML")
	}
	if len(p.Endpoints) == 0 || len(p.Endpoints) > endpointsMax {
		return nil, wrong(fmt.Sprintf("it needs 1 to %d endpoints", endpointsMax))
	}
	for _, each := range p.Endpoints {
		if !isEndpoint(each) {
			return nil, wrong(fmt.Sprintf("the endpoint %q is not HOST:PORT", each))
		}
	}
	for _, file := range []*string{&p.CAFile, &p.CertificateFile, &p.KeyFile} {
		if *file == "" {
			return nil, wrong("it needs ca_file, certificate_file and key_file")
		}
		if !filepath.IsAbs(*file) {
			*file = filepath.Join(filepath.Dir(path), *file)
		}
	}
	return p, nil
}

func isEndpoint(text string) bool {
	match := endpointPattern.FindStringSubmatch(text)
	if match == nil {
		return false
	}
	port, err := strconv.ParseUint(match[1], 10, 16)
	return err == nil && port > 0
}

func (p *profile) readIdentity() (*identity, error) {
	wrong := func(problem any) error {
		message := fmt.Sprintf("the certificate %s can't be used (%v)", p.CertificateFile, problem)
		return &Error{"CREDENTIALS", message, "correct the profile, or ask an operator for a new certificate", ErrProfile}
	}
	var files [][]byte
	for _, path := range []string{p.CAFile, p.CertificateFile, p.KeyFile} {
		data, err := readLimited(path)
		if err != nil {
			return nil, wrong(err)
		}
		files = append(files, data)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(files[0]) {
		return nil, wrong(p.CAFile + " holds no certificate")
	}
	pair, err := tls.X509KeyPair(files[1], files[2])
	if err != nil {
		return nil, wrong(err)
	}
	own, err := x509.ParseCertificate(pair.Certificate[0])
	if err != nil {
		return nil, wrong(err)
	}
	if now := time.Now(); now.Before(own.NotBefore) || now.After(own.NotAfter) {
		return nil, wrong(fmt.Sprintf("it is only valid from %v to %v", own.NotBefore, own.NotAfter))
	}
	config := &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots, MinVersion: tls.VersionTLS12}
	return &identity{config, sha256.Sum256(bytes.Join(files, nil))}, nil
}

// readLimited returns a small file without the byte order mark that some editors add.
func readLimited(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, fileBytesMax+1))
	if len(data) > fileBytesMax {
		return nil, fmt.Errorf("%s is larger than %d bytes", path, fileBytesMax)
	}
	return bytes.TrimPrefix(data, []byte("\ufeff")), err
}
