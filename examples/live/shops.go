package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// startBroker starts an in-process broker that keeps its topics in a folder.
func startBroker(folder string) (*kfake.Cluster, error) {
	if err := os.MkdirAll(folder, 0o750); err != nil {
		return nil, err
	}
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.DataDir(folder))
	if err != nil {
		return nil, fmt.Errorf("start the in-process broker on %s (delete the folder to start over): %w", folder, err)
	}
	return broker, nil
}

// shops writes orders, and reads them and the job's totals back.
type shops struct {
	brokers []string
	client  *kgo.Client
}

const partitions = 4

func newShops(ctx context.Context, brokers []string) (*shops, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...))
	if err != nil {
		return nil, err
	}
	for _, topic := range []string{ordersTopic, totalsTopic} {
		_, err := kadm.NewClient(client).CreateTopic(ctx, partitions, -1, nil, topic)
		if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			client.Close()
			return nil, fmt.Errorf("create topic %s: %w", topic, err)
		}
	}
	return &shops{brokers, client}, nil
}

func (s *shops) close() { s.client.Close() }

var names = []string{"Amsterdam", "Berlin", "Chicago", "Dakar", "Edinburgh", "Fukuoka", "Geneva", "Havana"}

// sell writes orders at a rate until the context ends.
func (s *shops) sell(ctx context.Context, rate int) error {
	const tick = 20 * time.Millisecond
	failed := make(chan error, 1)
	for began, sent := time.Now(), 0; ; sent++ {
		if due := int(time.Since(began).Seconds() * float64(rate)); sent >= due {
			select {
			case <-time.After(tick):
			case err := <-failed:
				return fmt.Errorf("write orders: %w", err)
			case <-ctx.Done():
				return nil
			}
			sent--
			continue
		}
		at := time.Now()
		shop := names[min(rand.IntN(len(names)), rand.IntN(len(names)))] // skewed toward the first shops
		id := strconv.FormatInt(at.UnixNano(), 10)
		value, err := json.Marshal(map[string]any{"id": id, "at": at, "shop": shop, "cents": 100 + rand.IntN(9900)})
		if err != nil {
			return err
		}
		// Keys spread orders over all partitions. The sticky partitioner would leave some
		// partitions idle, which holds back the watermark.
		s.client.Produce(ctx, &kgo.Record{Topic: ordersTopic, Key: []byte(id), Value: value}, func(_ *kgo.Record, err error) {
			if err != nil && ctx.Err() == nil {
				select {
				case failed <- err:
				default:
				}
			}
		})
	}
}
