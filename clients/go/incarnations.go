package watchword

import (
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
)

const incarnationKey, olderIncarnation = "watchword-incarnation", "OLDER_INCARNATION"

var incarnationPattern = regexp.MustCompile(`^([1-9]\d{0,9})-([0-9a-f]{32})$`)

// incarnation is the life of a cluster between two restores. The ID distinguishes two restores of one backup.
type incarnation struct {
	counter int64
	id      string
}

func (i incarnation) String() string { return fmt.Sprintf("%d-%s", i.counter, i.id) }

// parseIncarnation returns the first incarnation, without an ID, if the text names none.
func parseIncarnation(text string) incarnation {
	match := incarnationPattern.FindStringSubmatch(text)
	if match == nil {
		return incarnation{counter: 1}
	}
	counter, _ := strconv.ParseInt(match[1], 10, 64)
	return incarnation{counter, match[2]}
}

// incarnations refuses a node with data from before a restore, which could accept a used code (rule 5).
type incarnations struct {
	file       string
	mutex      sync.Mutex
	newest     incarnation
	hasRefused bool
}

// report returns the metadata with which "watchword status" can name a client that refuses the nodes.
func (m *incarnations) report() []string {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	if !m.hasRefused {
		return nil
	}
	return []string{incarnationKey, m.newest.String()}
}

// check remembers a newer incarnation, and returns an error for an older one.
func (m *incarnations) check(text, address string) *Error {
	seen := parseIncarnation(text)
	m.mutex.Lock()
	defer m.mutex.Unlock()
	if seen.counter > m.newest.counter {
		m.advance(seen)
	} else if m.newest.id == "" {
		m.newest = seen
	}
	latest := fmt.Sprint("the cluster's latest is ", m.newest.counter)
	if seen.counter == m.newest.counter {
		if seen.id == "" || seen.id == m.newest.id {
			return nil
		}
		latest = "another restore has the same number"
	}
	m.hasRefused = true
	message := fmt.Sprintf("%s belongs to incarnation %d, but %s", address, seen.counter, latest)
	advice := "if that node belongs to the live site, as after a repeated restore or a rehearsal, remove " + m.file +
		" and restart this client; otherwise stop that node"
	return &Error{olderIncarnation, message, advice, ErrUnavailable}
}

// advance stores a newer incarnation, unless another client of the profile has already stored one that is as new.
func (m *incarnations) advance(seen incarnation) {
	if stored, err := readIncarnation(m.file); err == nil && stored.counter >= seen.counter {
		m.newest = stored
		return
	}
	m.newest = seen
	if err := replaceFile(m.file, seen.String()+"\n"); err != nil {
		log.Printf("watchword: the cluster's restore will be forgotten at the next start: %v", err)
	}
}

func readIncarnation(file string) (incarnation, error) {
	text, err := readLimited(file)
	stored := parseIncarnation(strings.TrimSpace(string(text)))
	switch {
	case errors.Is(err, os.ErrNotExist):
	case err != nil:
		return stored, &Error{"PROFILE", err.Error(), "run this as the user whose profile it is", ErrProfile}
	case stored.id == "":
		advice := "make sure that no node from before a restore is running, then remove the file"
		return stored, &Error{"PROFILE", file + " does not name an incarnation of the cluster", advice, ErrProfile}
	}
	return stored, nil
}

// replaceFile is atomic, since other clients read the file.
func replaceFile(path, text string) error {
	file, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	_, err = file.WriteString(text)
	for _, err := range []error{err, file.Chmod(0o644), file.Sync(), file.Close()} {
		if err != nil {
			return err
		}
	}
	return os.Rename(file.Name(), path)
}
