// Runs the recipes of etcd's Go client for ever, for test_etcd_programs.py. It prints the name of a recipe after each round,
// and panics when one breaks its promise. Calls may fail at any time, because the test kills leaders.
//
// Arguments: endpoints, CA, certificate, key.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/rand"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

var ctx = context.Background()

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func retry(call func() error) {
	for err := call(); err != nil; err = call() {
		fmt.Println("retrying after:", err)
		time.Sleep(50 * time.Millisecond)
	}
}

func connect() *clientv3.Client {
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(must(os.ReadFile(os.Args[2])))
	own := must(tls.LoadX509KeyPair(os.Args[3], os.Args[4]))
	return must(clientv3.New(clientv3.Config{
		Endpoints: strings.Split(os.Args[1], ","),
		TLS:       &tls.Config{RootCAs: trusted, Certificates: []tls.Certificate{own}},
	}))
}

// A session must survive the loss of a leader.
func newSession(client *clientv3.Client) *concurrency.Session {
	session := must(concurrency.NewSession(client, concurrency.WithTTL(20)))
	go func() {
		<-session.Done()
		panic("a session ended")
	}()
	return session
}

func alone(inside *int32, name string) {
	if atomic.AddInt32(inside, 1) != 1 {
		panic("two holders of the " + name)
	}
	time.Sleep(5 * time.Millisecond)
	atomic.AddInt32(inside, -1)
	fmt.Println(name)
}

// After a failure, a recipe may or may not have its key. Without it, the next attempt queues again.
func leave(session *concurrency.Session, prefix string) {
	retry(func() error {
		_, err := session.Client().Delete(ctx, fmt.Sprintf("%s/%x", prefix, session.Lease()))
		return err
	})
}

func lock(session *concurrency.Session, inside *int32) {
	for {
		if concurrency.NewMutex(session, "/lock").Lock(ctx) == nil {
			alone(inside, "lock")
		}
		leave(session, "/lock")
	}
}

func elect(session *concurrency.Session, inside *int32) {
	for own := fmt.Sprint(session.Lease()); ; {
		election := concurrency.NewElection(session, "/election")
		if election.Campaign(ctx, "") == nil && election.Proclaim(ctx, own) == nil {
			if leader, err := election.Leader(ctx); err == nil && string(leader.Kvs[0].Value) != own {
				panic("another candidate leads")
			}
			alone(inside, "election")
		}
		leave(session, "/election")
	}
}

func number(text string) int {
	return must(strconv.Atoi(text))
}

func transfer(client *clientv3.Client) {
	for {
		from, to := fmt.Sprint("/accounts/", rand.Intn(3)), fmt.Sprint("/accounts/", 3+rand.Intn(3))
		retry(func() error {
			_, err := concurrency.NewSTM(client, func(stm concurrency.STM) error {
				stm.Put(from, strconv.Itoa(number(stm.Get(from))-1))
				stm.Put(to, strconv.Itoa(number(stm.Get(to))+1))
				return nil
			})
			return err
		})
		fmt.Println("transfer")
		time.Sleep(5 * time.Millisecond)
	}
}

// One watch must see every version of every account, and only whole transfers.
func audit(client *clientv3.Client, start int64) {
	versions, balances := map[string]int64{}, map[string]int{}
	for update := range client.Watch(ctx, "/accounts/", clientv3.WithPrefix(), clientv3.WithRev(start)) {
		for _, event := range update.Events {
			key := string(event.Kv.Key)
			if versions[key]++; event.Kv.Version != versions[key] {
				panic(fmt.Sprint("the watch expected version ", versions[key], ", but got ", event))
			}
			balances[key] = number(string(event.Kv.Value))
		}
		total := 0
		for _, balance := range balances {
			total += balance
		}
		if total != 0 || update.Err() != nil {
			panic(fmt.Sprint(balances, update.Err()))
		}
		fmt.Println("watch")
	}
	panic("the watch ended")
}

func main() {
	first := connect()
	start := must(first.Put(ctx, "/start", "")).Header.Revision
	for account := 0; account < 6; account++ {
		must(first.Put(ctx, fmt.Sprint("/accounts/", account), "0"))
	}
	var locked, elected int32
	for _, session := range []*concurrency.Session{newSession(first), newSession(connect()), newSession(connect())} {
		go lock(session, &locked)
		go elect(session, &elected)
		go transfer(session.Client())
		go audit(session.Client(), start)
	}
	select {}
}
