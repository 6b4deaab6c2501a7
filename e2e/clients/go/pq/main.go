// lib/pq with `uri`.
package main

import (
	"database/sql"
	"errors"

	"clients/client"

	"github.com/lib/pq"
)

type session struct {
	uri  string
	pool *sql.DB
	// lib/pq listens on a connection of its own.
	listener *pq.ListenerConn
}

func main() {
	client.Run("github.com/lib/pq", func(uri string) (client.Session, error) {
		pool, err := sql.Open("postgres", uri)
		return &session{uri: uri, pool: pool}, err
	})
}

func (s *session) Query(statement string) (value string, err error) {
	err = s.pool.QueryRow(statement).Scan(&value)
	return value, err
}

func (s *session) Listen() (wait func() error, err error) {
	notifications := make(chan *pq.Notification, 32)
	if s.listener, err = pq.NewListenerConn(s.uri, notifications); err != nil {
		return nil, err
	}
	_, err = s.listener.Listen("wake")
	return func() error {
		if _, isOpen := <-notifications; !isOpen {
			return errors.Join(errors.New("the listener has lost its connection"), s.listener.Err())
		}
		return nil
	}, err
}

func (s *session) Close() (err error) {
	if s.listener != nil {
		err = s.listener.Close()
	}
	return errors.Join(err, s.pool.Close())
}
