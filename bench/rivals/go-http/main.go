// A rival for the HTTP figures: JSON values in a map behind a lock, over net/http, as one would write it on an afternoon.
//
// GET /get/{key} answers the value with the headers that Jackdaw's answer has (net/http adds Date and Content-Length);
// POST /set takes a JSON object of pairs. GET /search uses a sorted slice of the keys, and GET / encodes the map.
// The one argument is the address to listen on.
package main

import (
	"encoding/json"
	"log"
	"net/http"
	"os"
	"sort"
	"strconv"
	"strings"
	"sync"
)

type store struct {
	mutex  sync.RWMutex
	values map[string]json.RawMessage
	sorted []string
}

func (s *store) get(response http.ResponseWriter, request *http.Request) {
	if request.Method != http.MethodGet {
		http.Error(response, "use GET", http.StatusMethodNotAllowed)
		return
	}
	key := strings.TrimPrefix(request.URL.Path, "/get/")
	s.mutex.RLock()
	value, found := s.values[key]
	s.mutex.RUnlock()
	header := response.Header()
	header.Set("Vary", "accept")
	header.Set("Content-Type", "application/json; charset=utf-8")
	if !found {
		response.WriteHeader(http.StatusNotFound)
		value = []byte(`{"error":{"code":"KEY_NOT_FOUND","message":"no such key"}}`)
	}
	response.Write(value)
}

func (s *store) set(response http.ResponseWriter, request *http.Request) {
	if request.Method != http.MethodPost {
		http.Error(response, "use POST", http.StatusMethodNotAllowed)
		return
	}
	var pairs map[string]json.RawMessage
	if err := json.NewDecoder(request.Body).Decode(&pairs); err != nil {
		http.Error(response, err.Error(), http.StatusBadRequest)
		return
	}
	s.mutex.Lock()
	before := len(s.sorted)
	for key, value := range pairs {
		if _, found := s.values[key]; !found {
			s.sorted = append(s.sorted, key)
		}
		s.values[key] = value
	}
	if len(s.sorted) > before {
		sort.Strings(s.sorted)
	}
	s.mutex.Unlock()
	response.Header().Set("Content-Type", "application/json; charset=utf-8")
	response.Write([]byte(`{"set":` + strconv.Itoa(len(pairs)) + `}`))
}

func (s *store) search(response http.ResponseWriter, request *http.Request) {
	query := request.URL.Query()
	prefix, suffix := query.Get("prefix"), query.Get("suffix")
	limit, _ := strconv.Atoi(query.Get("limit"))
	keys := []string{}
	s.mutex.RLock()
	for _, key := range s.sorted[sort.SearchStrings(s.sorted, prefix):] {
		if !strings.HasPrefix(key, prefix) || (limit > 0 && len(keys) == limit) {
			break
		}
		if strings.HasSuffix(key, suffix) {
			keys = append(keys, key)
		}
	}
	s.mutex.RUnlock()
	sendJSON(response, keys)
}

func (s *store) all(response http.ResponseWriter, _ *http.Request) {
	s.mutex.RLock()
	defer s.mutex.RUnlock()
	sendJSON(response, s.values)
}

func sendJSON(response http.ResponseWriter, value any) {
	response.Header().Set("Content-Type", "application/json; charset=utf-8")
	json.NewEncoder(response).Encode(value)
}

func main() {
	s := &store{values: map[string]json.RawMessage{}}
	mux := http.NewServeMux()
	mux.HandleFunc("/get/", s.get)
	mux.HandleFunc("/set", s.set)
	mux.HandleFunc("/search", s.search)
	mux.HandleFunc("/", s.all)
	log.Fatal(http.ListenAndServe(os.Args[1], mux))
}
