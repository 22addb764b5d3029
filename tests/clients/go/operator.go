// An autoscaler, a deployer with rollback, and caches, from generated code alone. ../test_under_faults.py says what it reads
// and prints. Usage: operator HOST:PORT,HOST:PORT
package main

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/health"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/runtime/protoimpl"

	v1 "holdfast.dev/api/v1"
)

const (
	namespace = "go"
	pause     = 100 * time.Millisecond
	config    = `{"loadBalancingConfig": [{"round_robin": {}}], "healthCheckConfig": {"serviceName": ""}}`
)

var (
	ever   = context.Background()
	isOver atomic.Bool
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// codec is needed only with Debian's gRPC, whose own is older than the generated code.
type codec struct{}

func (codec) Name() string { return "proto" }

func (codec) Marshal(message any) ([]byte, error) {
	return proto.Marshal(protoimpl.X.ProtoMessageV2Of(message))
}

func (codec) Unmarshal(bytes []byte, message any) error {
	return proto.Unmarshal(bytes, protoimpl.X.ProtoMessageV2Of(message))
}

func newID() string {
	id := make([]byte, 16)
	must(rand.Read(id))
	return hex.EncodeToString(id)
}

func mayRepeat(err error, trailer metadata.MD) bool {
	code := status.Code(err)
	isBroken := (code == codes.Canceled || code == codes.Unknown || code == codes.Internal) && trailer["holdfast-reason"] == nil
	return isBroken || code == codes.Unavailable || code == codes.DeadlineExceeded
}

// repeat sends a request, with its one id, until a server answers.
func repeat(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
	for ; ; time.Sleep(pause) {
		var trailer metadata.MD
		attempt, cancel := context.WithTimeout(ctx, 3*time.Second)
		err := invoke(attempt, method, request, reply, conn, append(options, grpc.Trailer(&trailer))...)
		cancel()
		if !mayRepeat(err, trailer) {
			return err
		}
	}
}

type object interface{ GetMetadata() *v1.ObjectMeta }

type page[T object] interface {
	GetItems() []T
	GetRevision() uint64
	GetContinueToken() string
}

// cache has the objects of a kind by "namespace/name", and keeps them up to date in the background.
type cache[T object] struct {
	sync.Mutex
	objects  map[string]T
	revision uint64
}

func newCache[T object, P page[T]](conn *grpc.ClientConn, kind string, list func(context.Context, *v1.ListRequest, ...grpc.CallOption) (P, error), of func(*v1.WatchedObject) T) *cache[T] {
	c := &cache[T]{}
	listAll := func() {
		objects, revision := map[string]T{}, uint64(0)
		for token := ""; revision == 0 || token != ""; {
			page := must(list(ever, &v1.ListRequest{Limit: 5, ContinueToken: token}))
			for _, one := range page.GetItems() {
				objects[one.GetMetadata().Namespace+"/"+one.GetMetadata().Name] = one
			}
			if token = page.GetContinueToken(); revision == 0 {
				revision = page.GetRevision()
			}
		}
		c.Lock()
		c.objects, c.revision = objects, revision
		c.Unlock()
	}
	listAll()
	go func() {
		for ; ; time.Sleep(pause) {
			if trailer, err := c.watch(conn, kind, of); status.Code(err) == codes.OutOfRange {
				listAll()
			} else if err != io.EOF && !mayRepeat(err, trailer) {
				panic(err)
			}
		}
	}()
	return c
}

func (c *cache[T]) watch(conn *grpc.ClientConn, kind string, of func(*v1.WatchedObject) T) (metadata.MD, error) {
	ctx, cancel := context.WithCancel(ever)
	defer cancel()
	silence, since := time.AfterFunc(7*time.Second, cancel), c.revision
	replies, err := v1.NewHistoryClient(conn).Watch(ctx, &v1.WatchRequest{Kinds: []string{kind}, SinceRevision: &since, WithObjects: true})
	if err != nil {
		return nil, err
	}
	for {
		reply, err := replies.Recv()
		if err != nil {
			return replies.Trailer(), err
		}
		silence.Reset(7 * time.Second)
		c.Lock()
		for _, watched := range reply.Objects {
			if key := watched.Namespace + "/" + watched.Name; watched.Gone {
				delete(c.objects, key)
			} else {
				c.objects[key] = of(watched)
			}
		}
		c.revision = reply.Revision
		c.Unlock()
	}
}

func (c *cache[T]) print(revision uint64, ready func(T) int32) {
	for c.Lock(); c.revision < revision; c.Lock() {
		c.Unlock()
		time.Sleep(pause)
	}
	defer c.Unlock()
	for key, one := range c.objects {
		fmt.Println("cached", key, one.GetMetadata().ResourceVersion, ready(one))
	}
}

func autoscale(conn *grpc.ClientConn, sets v1.StatefulSetsClient) {
	maps := newCache(conn, "ConfigMap", v1.NewConfigsClient(conn).ListConfigMaps, (*v1.WatchedObject).GetConfigMap)
	for replicas := int32(1); !isOver.Load(); time.Sleep(pause) {
		maps.Lock()
		wanted := int32(must(strconv.Atoi(maps.objects["default/load"].Data["replicas"])))
		maps.Unlock()
		if wanted != replicas {
			replicas = wanted
			request := &v1.ScaleStatefulSetRequest{Namespace: namespace, Name: "web", Replicas: &replicas, RequestId: newID()}
			fmt.Println("scaled", must(sets.Scale(ever, request)).Revision, replicas)
		}
	}
}

// isRolledOut waits for a held pod, which is not the fault of the image.
func isRolledOut(sets v1.StatefulSetsClient) bool {
	for movingAt := time.Now(); time.Since(movingAt) < 3*time.Second; time.Sleep(2 * pause) {
		rollout := must(sets.RolloutStatus(ever, &v1.GetRequest{Namespace: namespace, Name: "app"}))
		if rollout.State == "Done" {
			return true
		} else if rollout.State != "Stuck" || rollout.Why.Reason != "NotReady" {
			movingAt = time.Now()
		}
	}
	return false
}

func deploy(sets v1.StatefulSetsClient) {
	for number := 1; !isOver.Load(); number++ {
		image := fmt.Sprintf("%s:%d", []string{"broken", "nginx"}[number%2], number)
		request := &v1.SetImageRequest{Namespace: namespace, Name: "app", Images: map[string]string{"main": image}, RequestId: newID()}
		fmt.Println("deployed", must(sets.SetImage(ever, request)).Revision, image)
		if !isRolledOut(sets) {
			undo := &v1.RolloutUndoRequest{Namespace: namespace, Name: "app", RequestId: newID()}
			fmt.Println("undone", must(sets.RolloutUndo(ever, undo)).Revision, image)
			for !isRolledOut(sets) {
			}
		}
	}
}

func main() {
	encoding.RegisterCodec(codec{})
	servers, known := manual.NewBuilderWithScheme("holdfast"), resolver.State{}
	for _, address := range strings.Split(os.Args[1], ",") {
		known.Addresses = append(known.Addresses, resolver.Address{Addr: address})
	}
	servers.InitialState(known)
	conn := must(grpc.Dial("holdfast:///servers", grpc.WithResolvers(servers), grpc.WithInsecure(), grpc.WithNoProxy(),
		grpc.WithDefaultServiceConfig(config), grpc.WithBackoffMaxDelay(time.Second), grpc.WithUnaryInterceptor(repeat)))
	sets := v1.NewStatefulSetsClient(conn)
	cachedPods := newCache(conn, "Pod", v1.NewPodsClient(conn).List, (*v1.WatchedObject).GetPod)
	cachedSets := newCache(conn, "StatefulSet", sets.List, (*v1.WatchedObject).GetStatefulSet)

	var working sync.WaitGroup
	working.Add(2)
	go func() { autoscale(conn, sets); working.Done() }()
	go func() { deploy(sets); working.Done() }()
	must(fmt.Scanln(new(string)))
	isOver.Store(true)
	working.Wait()
	fmt.Println("stopped")
	var revision uint64
	must(fmt.Scanln(&revision))
	cachedPods.print(revision, func(*v1.Pod) int32 { return 0 })
	cachedSets.print(revision, func(set *v1.StatefulSet) int32 { return set.Status.ReadyReplicas })
}
