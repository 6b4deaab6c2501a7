// pgx with `uri`.
package main

import (
	"context"

	"clients/client"

	"github.com/jackc/pgx/v5"
)

var ctx = context.Background()

type session struct{ connection *pgx.Conn }

func main() {
	client.Run("github.com/jackc/pgx/v5", func(uri string) (client.Session, error) {
		connection, err := pgx.Connect(ctx, uri)
		return session{connection}, err
	})
}

func (s session) Query(sql string) (value string, err error) {
	err = s.connection.QueryRow(ctx, sql).Scan(&value)
	return value, err
}

func (s session) Listen() (func() error, error) {
	_, err := s.connection.Exec(ctx, "listen wake")
	return func() error { _, err := s.connection.WaitForNotification(ctx); return err }, err
}

func (s session) Close() error { return s.connection.Close(ctx) }
