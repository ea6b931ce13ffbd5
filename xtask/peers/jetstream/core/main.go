// The load for NATS core: one publisher and one subscriber, messages of 1 KiB, nothing confirmed.
// Arguments: the number of messages, and the server's URL.
package main

import (
	"log"
	"os"
	"strconv"

	"github.com/nats-io/nats.go"
)

// The publisher is 20,000 messages ahead at most, as in the line "settled". NATS drops what a subscriber is too slow for.
const batch, batchesAhead = 1000, 20

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	count, url := must(strconv.Atoi(os.Args[1])), os.Args[2]
	ahead, done, received := make(chan bool, batchesAhead), make(chan bool), 0
	subscriber := must(nats.Connect(url, nats.RetryOnFailedConnect(true)))
	must(subscriber.Subscribe("bench", func(*nats.Msg) {
		if received++; received == count {
			close(done)
		} else if received%batch == 0 {
			<-ahead
		}
	}))
	must(0, subscriber.Flush())
	publisher, body := must(nats.Connect(url)), make([]byte, 1024)
	for sent := range count {
		if sent%batch == 0 {
			ahead <- true
		}
		must(0, publisher.Publish("bench", body))
	}
	<-done
}
