// Package client is what the Go programs do with a connection. ../../README.md describes their arguments and their output.
package client

import (
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"time"
)

// Session is a connection of one driver.
type Session interface {
	// Query runs a statement, and returns its only value.
	Query(sql string) (string, error)
	// Listen runs `LISTEN wake`, and returns a function that waits for the next notification.
	Listen() (func() error, error)
	Close() error
}

// Connect opens a Session.
type Connect func(uri string) (Session, error)

// Run is the whole program for the driver in this module.
func Run(module string, connect Connect) {
	if err := run(module, connect); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(module string, connect Connect) error {
	uri, err := os.ReadFile(os.Args[1] + "/uri")
	if err != nil {
		return err
	}
	if len(os.Args) == 2 {
		return introduce(module, connect, string(uri))
	}
	var clients sync.WaitGroup
	for _, kind := range os.Args[2:] {
		clients.Go(func() { keepWriting(kind, connect, string(uri)) })
	}
	clients.Wait()
	return nil
}

func introduce(module string, connect Connect, uri string) error {
	info, _ := debug.ReadBuildInfo()
	for _, dependency := range info.Deps {
		if dependency.Path == module {
			fmt.Println(dependency.Version)
		}
	}
	session, err := connect(uri)
	if err != nil {
		return err
	}
	defer session.Close()
	names, err := session.Query("select current_user || chr(10) || current_database()")
	fmt.Println(names)
	return err
}

func keepWriting(kind string, connect Connect, uri string) {
	for {
		hasWritten, err := writeUntilError(kind, connect, uri)
		report(kind, "failed", err.Error())
		if !hasWritten {
			time.Sleep(100 * time.Millisecond)
		}
	}
}

func writeUntilError(kind string, connect Connect, uri string) (hasWritten bool, err error) {
	session, err := connect(uri)
	if err != nil {
		return false, err
	}
	defer session.Close()
	pause, err := preparePause(kind, session)
	for err == nil {
		var answer string
		if answer, err = session.Query("select write()"); err == nil {
			report(kind, "wrote", answer)
			hasWritten = true
			err = pause()
		}
	}
	return hasWritten, err
}

func preparePause(kind string, session Session) (func() error, error) {
	switch kind {
	case "idle":
		return func() error { time.Sleep(2 * time.Second); return nil }, nil
	case "busy":
		return func() error { return sleepOnThisServer(session) }, nil
	case "listening":
		return session.Listen()
	}
	return nil, fmt.Errorf("this driver has no client of the kind %s", kind)
}

func report(kind, outcome, detail string) {
	fmt.Printf("%s %.3f %s %s\n", kind, float64(time.Now().UnixMilli())/1000, outcome, strings.Join(strings.Fields(detail), " "))
}

// sleepOnThisServer waits inside a statement. After a fatal error from a pooler, lib/pq repeats the statement on a new connection,
// and there it must not sleep again.
func sleepOnThisServer(session Session) error {
	const server = "extract(epoch from pg_postmaster_start_time())"
	present, err := session.Query("select " + server + "::text")
	if err == nil {
		_, err = session.Query(fmt.Sprintf("select pg_sleep(case %s when %s then 3600 else 0 end)::text", server, present))
	}
	return err
}
