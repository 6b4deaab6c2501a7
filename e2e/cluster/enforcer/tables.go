package main

import (
	"fmt"

	"github.com/cloudnativelabs/kube-router/v2/pkg/utils"
)

// cachedTables remembers the answers of iptables until kube-router changes its top-level rules. kube-router checks those rules
// again for each change of a pod, which takes most of its processor time. On these nodes, no other program changes them.
type cachedTables struct {
	utils.IPTablesHandler
	answers map[string]any
}

func remember[T any](tables cachedTables, question string, ask func() (T, error)) (T, error) {
	if answer, isKnown := tables.answers[question].(T); isKnown {
		return answer, nil
	}
	answer, err := ask()
	if err == nil {
		tables.answers[question] = answer
	}
	return answer, err
}

func (t cachedTables) ChainExists(table, chain string) (bool, error) {
	return remember(t, fmt.Sprintln("chain", table, chain), func() (bool, error) { return t.IPTablesHandler.ChainExists(table, chain) })
}

func (t cachedTables) Exists(table, chain string, rule ...string) (bool, error) {
	return remember(t, fmt.Sprintln("rule", table, chain, rule), func() (bool, error) { return t.IPTablesHandler.Exists(table, chain, rule...) })
}

func (t cachedTables) List(table, chain string) ([]string, error) {
	return remember(t, fmt.Sprintln("list", table, chain), func() ([]string, error) { return t.IPTablesHandler.List(table, chain) })
}

func (t cachedTables) NewChain(table, chain string) error {
	clear(t.answers)
	return t.IPTablesHandler.NewChain(table, chain)
}

func (t cachedTables) Insert(table, chain string, position int, rule ...string) error {
	clear(t.answers)
	return t.IPTablesHandler.Insert(table, chain, position, rule...)
}

func (t cachedTables) Delete(table, chain string, rule ...string) error {
	clear(t.answers)
	return t.IPTablesHandler.Delete(table, chain, rule...)
}
