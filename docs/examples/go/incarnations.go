package main

import (
	"errors"
	"fmt"
	"log"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
)

var incarnationPattern = regexp.MustCompile(`^(\d{1,10})-([0-9a-f]{32})$`)

// Incarnations follows rule 5: a node with data from before a restore could accept a used code.
type Incarnations struct {
	mutex   sync.Mutex
	file    string
	counter int64
	id      string
}

// LoadIncarnations continues with the newest incarnation that the program has stored in the file, if any.
func LoadIncarnations(file string) (*Incarnations, error) {
	text, err := os.ReadFile(file)
	if errors.Is(err, os.ErrNotExist) {
		return &Incarnations{file: file, counter: 1}, nil
	} else if err != nil {
		return nil, err
	}
	counter, id := parseIncarnation(strings.TrimSpace(string(text)))
	if id == "" {
		return nil, fmt.Errorf("%s does not name an incarnation", file)
	}
	return &Incarnations{file: file, counter: counter, id: id}, nil
}

// IsCurrent says whether an answer with this metadata may be used, and remembers a newer incarnation.
func (newest *Incarnations) IsCurrent(text string) bool {
	counter, id := parseIncarnation(text)
	newest.mutex.Lock()
	defer newest.mutex.Unlock()
	if counter < newest.counter {
		return false
	}
	if counter == newest.counter && newest.id != "" {
		return id == "" || id == newest.id
	}
	newest.counter, newest.id = counter, id
	if counter > 1 {
		temporary := newest.file + "." + newID()
		err := os.WriteFile(temporary, []byte(text+"\n"), 0o644)
		if err == nil {
			err = os.Rename(temporary, newest.file)
		}
		if err != nil {
			log.Printf("The incarnation will be forgotten at the next start: %v", err)
		}
	}
	return true
}

// No text means incarnation 1. A malformed one gets the counter 0, which is never current.
func parseIncarnation(text string) (counter int64, id string) {
	if text == "" {
		return 1, ""
	}
	if match := incarnationPattern.FindStringSubmatch(text); match != nil {
		counter, _ = strconv.ParseInt(match[1], 10, 64)
		id = match[2]
	}
	return counter, id
}
