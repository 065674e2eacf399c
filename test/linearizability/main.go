// Checks a history for linearizability with Porcupine. The model is one Redis key, or one queue.
//
// It reads the history as JSON from the standard input (see history.ts), and prints each key that
// is not linearizable. For such a key, it writes a page that shows the operations to the folder in
// its argument.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/anishathalye/porcupine"
)

type operation struct {
	Key, Command, Argument string
	// nil if the outcome is unknown.
	Reply             *string
	SentUs, RepliedUs int64
}

// The items of a list are separated by spaces, and a hash has one field. The zero value is a key
// that does not exist, or an empty queue.
type state struct {
	kind, value string
	expires     bool
	// The lists of a queue. Its hash follows from them.
	waiting, active string
}

// The commands that fail on a value of another kind.
var kinds = map[string]string{
	"GET": "string", "INCR": "string", "RPUSH": "list", "LPOP": "list", "LRANGE": "list", "HINCRBY": "hash", "HGET": "hash",
}

// Returns the reply of Redis and the state after the operation.
func execute(s state, o operation) (string, state) {
	exists := s.kind != ""
	kind, isTyped := kinds[o.Command]
	if isTyped && exists && kind != s.kind {
		return "WRONGTYPE", s
	}
	switch o.Command {
	case "GET", "HGET", "LRANGE":
		return s.value, s
	case "SET":
		return "OK", state{kind: "string", value: o.Argument}
	case "SET NX":
		if exists {
			return "", s
		}
		return "OK", state{kind: "string", value: o.Argument}
	case "DEL":
		return count(exists), state{}
	case "EXPIRE":
		return count(exists), state{kind: s.kind, value: s.value, expires: exists}
	case "PERSIST":
		return count(s.expires), state{kind: s.kind, value: s.value}
	case "INCR", "HINCRBY":
		number, _ := strconv.Atoi(s.value)
		value := strconv.Itoa(number + 1)
		return value, state{kind: kind, value: value, expires: s.expires}
	case "RPUSH":
		items := append(strings.Fields(s.value), o.Argument)
		return strconv.Itoa(len(items)), state{kind: kind, value: strings.Join(items, " "), expires: s.expires}
	case "LPOP":
		first, rest, _ := strings.Cut(s.value, " ")
		if rest == "" {
			return first, state{}
		}
		return first, state{kind: kind, value: rest, expires: s.expires}
	case "script":
		if s.kind != "string" {
			return "", s
		}
		return s.value, state{kind: "string", value: o.Argument}
	case "add", "claim", "finish", "inspect":
		return executeInQueue(s, o)
	}
	panic("the model has no command " + o.Command)
}

// Executes a script of queue.ts in one step.
func executeInQueue(s state, o operation) (string, state) {
	job := ""
	switch o.Command {
	case "add":
		job = o.Argument
		s.waiting = strings.TrimSpace(s.waiting + " " + job)
	case "claim":
		job, s.waiting, _ = strings.Cut(s.waiting, " ")
		s.active = strings.TrimSpace(s.active + " " + job)
	case "finish":
		job, s.active, _ = strings.Cut(s.active, " ")
	}
	var hash []string
	for _, id := range strings.Fields(s.waiting) {
		hash = append(hash, id+":waiting")
	}
	for _, id := range strings.Fields(s.active) {
		hash = append(hash, id+":active")
	}
	slices.Sort(hash)
	return strings.Join([]string{job, s.waiting, s.active, strings.Join(hash, " ")}, "/"), s
}

func count(isTrue bool) string {
	if isTrue {
		return "1"
	}
	return "0"
}

var model = porcupine.Model{
	Init: func() any { return state{} },
	Step: func(before, input, _ any) (bool, any) {
		o := input.(operation)
		reply, after := execute(before.(state), o)
		return o.Reply == nil || *o.Reply == reply, after
	},
	DescribeOperation: func(input, _ any) string {
		o := input.(operation)
		if o.Reply == nil {
			return fmt.Sprintf("%s %s: unknown", o.Command, o.Argument)
		}
		return fmt.Sprintf("%s %s: %q", o.Command, o.Argument, *o.Reply)
	},
}

// Adds an operation in the first row of the page that is free. Operations are ordered by SentUs.
func add(history []porcupine.Operation, rowEnds []int64, o operation) ([]porcupine.Operation, []int64) {
	end := o.RepliedUs
	if o.Reply == nil {
		// It may take effect at any later time. After all other operations is the same as never.
		end = math.MaxInt64
	}
	row := slices.IndexFunc(rowEnds, func(rowEnd int64) bool { return rowEnd < o.SentUs })
	if row < 0 {
		row, rowEnds = len(rowEnds), append(rowEnds, 0)
	}
	rowEnds[row] = end
	return append(history, porcupine.Operation{ClientId: row, Input: o, Call: o.SentUs, Return: end}), rowEnds
}

func main() {
	var operations []operation
	if err := json.NewDecoder(os.Stdin).Decode(&operations); err != nil {
		log.Fatal(err)
	}
	histories, rowEnds := map[string][]porcupine.Operation{}, map[string][]int64{}
	for _, o := range operations {
		histories[o.Key], rowEnds[o.Key] = add(histories[o.Key], rowEnds[o.Key], o)
	}
	for key, history := range histories {
		if porcupine.CheckOperations(model, history) {
			continue
		}
		fmt.Println(key)
		_, info := porcupine.CheckOperationsVerbose(model, history, 0)
		if err := porcupine.VisualizePath(model, info, filepath.Join(os.Args[1], key+".html")); err != nil {
			log.Fatal(err)
		}
	}
}
