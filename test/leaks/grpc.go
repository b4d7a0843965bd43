package leaks

import (
	"context"
	"fmt"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	// These packages register the descriptors of the other services that a node has.
	_ "google.golang.org/grpc/health/grpc_health_v1"
	_ "google.golang.org/grpc/reflection/grpc_reflection_v1alpha"

	"github.com/raftsentinel/raftsentinel/api/client"
	_ "github.com/raftsentinel/raftsentinel/proto/peer/v1" // Registers the messages of the calls between nodes.
	"github.com/raftsentinel/raftsentinel/test/lab"
)

type method = protoreflect.MethodDescriptor

func (l Login) dialOptions() []grpc.DialOption {
	if l.Password == "" {
		return nil
	}
	return []grpc.DialOption{client.WithLogin(l.User, l.Password)}
}

func (r *run) dialAPI(caller Login) lab.API {
	api, err := lab.DialAddr(r.grpcAddr, caller.dialOptions()...)
	r.must(err)
	r.lab.Own(api)
	return api
}

func (r *run) dial(caller Login) *grpc.ClientConn {
	conn, err := grpc.NewClient(r.grpcAddr,
		append(caller.dialOptions(), grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	r.must(err)
	r.lab.Own(conn)
	return conn
}

// listMethods returns the methods of all services that the node reports through reflection.
func (r *run) listMethods() (all []method) {
	ctx, cancel := context.WithTimeout(r.t.Context(), callLimit)
	defer cancel()
	stream, err := reflectionv1.NewServerReflectionClient(r.dial(r.Admin)).ServerReflectionInfo(ctx)
	r.must(err)
	r.must(stream.Send(&reflectionv1.ServerReflectionRequest{
		MessageRequest: &reflectionv1.ServerReflectionRequest_ListServices{},
	}))
	reply, err := stream.Recv()
	r.must(err)
	for _, service := range reply.GetListServicesResponse().GetService() {
		found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service.GetName()))
		if err != nil {
			r.t.Fatalf("import the package of %s in test/leaks: %v", service.GetName(), err)
		}
		methods := found.(protoreflect.ServiceDescriptor).Methods()
		for i := range methods.Len() {
			all = append(all, methods.Get(i))
		}
	}
	return all
}

// isWatch reports whether a method sends replies until its caller cancels it.
func isWatch(m method) bool { return strings.HasPrefix(string(m.Name()), "Watch") }

// watchRPCs calls the watches in the background, until ctx is done.
func (r *run) watchRPCs(ctx context.Context, caller Login, methods []method) {
	conn := r.dial(caller)
	for _, m := range methods {
		if isWatch(m) {
			for _, request := range r.requests(m) {
				r.watches.Go(func() { r.callRPC(ctx, conn, caller, m, request) })
			}
		}
	}
}

// callRPCs calls all other methods, one at a time.
func (r *run) callRPCs(caller Login, methods []method) {
	conn := r.dial(caller)
	for _, m := range methods {
		if isWatch(m) {
			continue
		}
		for _, request := range r.requests(m) {
			ctx, cancel := context.WithTimeout(r.t.Context(), callLimit)
			r.callRPC(ctx, conn, caller, m, request)
			if ctx.Err() != nil {
				r.t.Errorf("%s did not finish", m.FullName())
			}
			cancel()
			r.restoreMaster()
		}
	}
}

// callRPC sends one request, and records the replies, the status and the metadata.
func (r *run) callRPC(ctx context.Context, conn *grpc.ClientConn, caller Login, m method, request proto.Message) {
	source := fmt.Sprintf("RPC %s %s", m.Name(), caller)
	var header, trailer metadata.MD
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true},
		fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name()), grpc.Header(&header), grpc.Trailer(&trailer))
	if err == nil {
		_ = stream.SendMsg(request) // RecvMsg returns the error.
		_ = stream.CloseSend()
	}
	for err == nil {
		reply := dynamicpb.NewMessage(m.Output())
		if err = stream.RecvMsg(reply); err == nil {
			r.recordMessage(source, reply)
		}
	}
	r.recordMessage(source, status.Convert(err).Proto())
	r.record(source, fmt.Appendln(nil, header, trailer))
}

func (r *run) recordMessage(source string, m proto.Message) {
	wire, err := proto.Marshal(m)
	if err != nil {
		r.t.Errorf("%s: %v", source, err)
	}
	r.record(source, wire)
}

// requests returns an empty request, one that names the master, and one that also sets every switch.
func (r *run) requests(m method) []proto.Message {
	empty, named, switched := dynamicpb.NewMessage(m.Input()), dynamicpb.NewMessage(m.Input()),
		dynamicpb.NewMessage(m.Input())
	r.fill(named, false)
	r.fill(switched, true)
	all := []proto.Message{empty}
	for _, request := range []proto.Message{named, switched} {
		if !proto.Equal(request, all[len(all)-1]) {
			all = append(all, request)
		}
	}
	return all
}

// fill sets the fields that name a master or an instance, and the quorum. It can also set all switches.
func (r *run) fill(m protoreflect.Message, switches bool) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		switch name := fmt.Sprint(field.Kind(), " ", field.Name()); {
		case name == "string names" || name == "string masters":
			m.Mutable(field).List().Append(protoreflect.ValueOfString(Master))
		case name == "string paths":
			m.Mutable(field).List().Append(protoreflect.ValueOfString("quorum"))
		case field.IsList() || field.IsMap():
		case name == "string name" || name == "string master" || name == "string pattern":
			m.Set(field, protoreflect.ValueOfString(Master))
		case name == "string host":
			m.Set(field, protoreflect.ValueOfString(loopback))
		case name == "uint32 port":
			m.Set(field, protoreflect.ValueOfUint32(uint32(r.redis.Port())))
		case name == "int32 quorum":
			m.Set(field, protoreflect.ValueOfInt32(1))
		case field.Kind() == protoreflect.BoolKind && switches:
			m.Set(field, protoreflect.ValueOfBool(true))
		case name == "message address" || name == "message instance" || name == "message update_mask":
			r.fill(m.Mutable(field).Message(), switches)
		case name == "message options":
			r.fill(m.Mutable(field).Message(), false)
		}
	}
}
