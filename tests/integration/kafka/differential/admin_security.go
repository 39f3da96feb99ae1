// These scenarios manage users and ACLs, log in, and send requests with limited permissions.

package main

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type (
	credential = kmsg.AlterUserSCRAMCredentialsRequestUpsertion
	aclEntry   = kmsg.CreateACLsRequestCreation
)

func init() {
	Register(Scenario{Name: "admin-sasl", Run: securedScenario(saslLogins)})
	Register(Scenario{Name: "admin-scram", Runs: 2, Run: securedScenario(scramCredentials)})
	Register(Scenario{Name: "admin-acls", Runs: 2, Run: securedScenario(changeACLs)})
	Register(Scenario{Name: "admin-permissions", Run: securedScenario(limitedUsers)})
}

func newCredential(user string, mechanism int8) credential {
	salt := []byte("sixteen bytes or more")
	return credential{Name: user, Mechanism: mechanism, Iterations: 4096, Salt: salt, SaltedPassword: saltedPassword(mechanism, "secret", salt, 4096)}
}

// addUser creates a user whose password is "secret".
func (a *adminRun) addUser(suffix string, mechanism int8) string {
	user := a.Name(suffix)
	Send[kmsg.Response](a.c, Same(&kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []credential{newCredential(user, mechanism)}}))
	a.settle()
	return user
}

func saslLogins(a *adminRun) {
	for mechanism := range int8(2) {
		user := a.addUser(scramNames[mechanism+1], mechanism+1)
		logInScram(a.NewClient(), mechanism+1, user, "wrong")
		logInScram(a.NewClient(), 2-mechanism, user, "secret", Note("no such credential"))
		c := a.NewClient()
		logInScram(c, mechanism+1, user, "secret")
		Send[kmsg.Response](c, Same(metadataOf()), Since(1))
		handshake(c, "PLAIN", Note("already logged in"))
		Send[kmsg.Response](c, Same(&kmsg.SASLAuthenticateRequest{}), Note("already logged in"))
	}
	logInPlain(a.NewClient(), rootUser, "wrong")
	handshake(a.NewClient(), "PLAIN", Version(0))
	handshake(a.NewClient(), "GSSAPI")
	handshake(a.NewClient(), "", Version(0))
	for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-256"} {
		c := a.NewClient()
		handshake(c, mechanism)
		Send[kmsg.Response](c, Same(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("malformed")}))
	}
	Send[kmsg.Response](a.NewClient(), Same(metadataOf()), Note("not logged in"))
	Send[kmsg.Response](a.NewClient(), Same(&kmsg.SASLAuthenticateRequest{}), Note("no handshake"))
}

func scramCredentials(a *adminRun) {
	users := []string{a.Name("a"), a.Name("b"), a.Name("c"), ""}
	for range 30 {
		request := &kmsg.AlterUserSCRAMCredentialsRequest{}
		// Each user has one mechanism in a request, which may be listed twice.
		mechanism := Pick[int8](a.Run, 1, 1, 1, 2, 2, 2, 0, 3)
		for _, user := range drawSome(a.Run, users...) {
			isListed := slices.ContainsFunc(request.Upsertions, func(c credential) bool { return c.Name == user }) ||
				slices.ContainsFunc(request.Deletions, func(d kmsg.AlterUserSCRAMCredentialsRequestDeletion) bool { return d.Name == user })
			if isListed {
				continue
			} else if a.Chance(3) {
				request.Deletions = append(request.Deletions, kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: user, Mechanism: mechanism})
				continue
			}
			added := newCredential(user, 2-mechanism%2)
			added.Mechanism, added.Iterations = mechanism, Pick[int32](a.Run, 4096, 4096, 8192, 16384, 4095, 1_000_000)
			request.Upsertions = append(request.Upsertions, added)
		}
		Send[kmsg.Response](a.c, Same(request))
		a.settle()
		describe := &kmsg.DescribeUserSCRAMCredentialsRequest{}
		for _, user := range Pick(a.Run, nil, drawSome(a.Run, users...), users) {
			describe.Users = append(describe.Users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: user})
		}
		Send[kmsg.Response](a.c, Same(describe), Adjust(func(_ Side, response *kmsg.DescribeUserSCRAMCredentialsResponse) {
			keepOnly(&response.Results, func(r kmsg.DescribeUserSCRAMCredentialsResponseResult) bool { return slices.Contains(users, r.User) })
			for _, result := range response.Results {
				slices.SortFunc(result.CredentialInfos, func(x, y kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo) int {
					return int(x.Mechanism - y.Mechanism)
				})
			}
		}))
	}
	alter := func(note string, credentials ...credential) {
		Send[kmsg.Response](a.c, Same(&kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: credentials}), Note(note))
	}
	alter("", newCredential(a.Name("d"), 1), newCredential(a.Name("d"), 1))
	alter("both mechanisms", newCredential(a.Name("e"), 1), newCredential(a.Name("e"), 2))
	weak := newCredential(a.Name("f"), 1)
	weak.Salt = weak.Salt[:4]
	alter("short salt", weak)
}

func topicACL(user, name string, pattern kmsg.ACLResourcePatternType, operation kmsg.ACLOperation) aclEntry {
	return aclEntry{ResourceType: 2, ResourceName: name, ResourcePatternType: pattern, Principal: "User:" + user, Host: "*", Operation: operation, PermissionType: 3}
}

func (a *adminRun) createACLs(note string, entries ...aclEntry) {
	Send[kmsg.Response](a.c, Same(&kmsg.CreateACLsRequest{Creations: entries}), Note(note))
	a.settle()
}

// sortACLs orders the lists whose elements have no key.
func sortACLs(_ Side, response kmsg.Response) {
	if described, ok := response.(*kmsg.DescribeACLsResponse); ok {
		slices.SortFunc(described.Resources, func(x, y kmsg.DescribeACLsResponseResource) int {
			return int(x.ResourcePatternType - y.ResourcePatternType)
		})
		for _, resource := range described.Resources {
			slices.SortFunc(resource.ACLs, func(x, y kmsg.DescribeACLsResponseResourceACL) int { return int(x.Operation - y.Operation) })
		}
		return
	}
	for _, result := range response.(*kmsg.DeleteACLsResponse).Results {
		slices.SortFunc(result.MatchingACLs, func(x, y kmsg.DeleteACLsResponseResultMatchingACL) int {
			return 16*int(x.ResourcePatternType-y.ResourcePatternType) + int(x.Operation-y.Operation)
		})
	}
}

func changeACLs(a *adminRun) {
	user, names := a.addUser("user", 1), []string{a.Name("a"), a.Name("ab"), a.Name("b")}
	drawFilter := func() kmsg.DeleteACLsRequestFilter {
		return kmsg.DeleteACLsRequestFilter{
			ResourceType: Pick[kmsg.ACLResourceType](a.Run, 1, 2, 2, 3), ResourceName: Pick(a.Run, nil, nil, &names[0], &names[1]),
			ResourcePatternType: Pick[kmsg.ACLResourcePatternType](a.Run, 1, 2, 2, 3, 4), Principal: new("User:" + user), Host: Pick(a.Run, nil, nil, new("*"), new("h")),
			Operation: Pick[kmsg.ACLOperation](a.Run, 1, 1, 1, 2, 3, 4), PermissionType: Pick[kmsg.ACLPermissionType](a.Run, 1, 1, 3, 3, 2),
		}
	}
	describe := func(f kmsg.DeleteACLsRequestFilter, note string) {
		Send[kmsg.Response](a.c, Same(&kmsg.DescribeACLsRequest{
			ResourceType: f.ResourceType, ResourceName: f.ResourceName, ResourcePatternType: f.ResourcePatternType,
			Principal: f.Principal, Host: f.Host, Operation: f.Operation, PermissionType: f.PermissionType,
		}), Adjust(sortACLs), Note(note))
	}
	for range 20 {
		var entries []aclEntry
		for _, name := range drawSome(a.Run, append(names, "")...) {
			entries = append(entries, topicACL(user, name, Pick[kmsg.ACLResourcePatternType](a.Run, 3, 4), Pick[kmsg.ACLOperation](a.Run, 2, 3, 4)))
		}
		a.createACLs("", entries...)
		describe(drawFilter(), "")
		if a.Chance(2) {
			Send[kmsg.Response](a.c, Same(&kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{drawFilter(), drawFilter()}}), Adjust(sortACLs))
			a.settle()
		}
	}
	denial, fromHost := topicACL(user, names[0], 3, 3), topicACL(user, names[0], 3, 3)
	denial.PermissionType, fromHost.Host = 2, "127.0.0.9"
	a.createACLs("no equivalent", denial, fromHost, topicACL(user, names[0], 3, 6), topicACL(user, names[0]+"*", 3, 3), topicACL(a.Name("nobody"), names[0], 3, 3))
	a.createACLs("", topicACL(user, a.Name("implied"), 3, 8))
	describe(kmsg.DeleteACLsRequestFilter{ResourceType: 2, ResourceName: new(a.Name("implied")), ResourcePatternType: 3, Operation: 1, PermissionType: 1}, "implied")
}

// limitedUsers gives Kafka's users the ACLs that trilog's permissions imply, and compares what they
// may do.
func limitedUsers(a *adminRun) {
	own, hidden := a.deleteAtEnd(a.Name("own")), a.deleteAtEnd(a.Name("hidden"))
	create := func(name string) *kmsg.CreateTopicsRequest {
		return &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 1, ReplicationFactor: 1}}, TimeoutMillis: adminTimeoutMs}
	}
	Send[kmsg.Response](a.c, Same(create(own)), Unchecked())
	Send[kmsg.Response](a.c, Same(create(hidden)), Unchecked())
	ids := a.describeTopics(hidden)
	for _, operations := range [][]kmsg.ACLOperation{{3, 10}, {4}, {2}} {
		user := a.addUser(operations[0].String(), 1)
		for _, operation := range operations {
			a.createACLs("", topicACL(user, own, 3, operation))
		}
		onCluster := func(operation kmsg.ACLOperation) aclEntry {
			entry := topicACL(user, "kafka-cluster", 3, operation)
			entry.ResourceType = 4
			return entry
		}
		a.createACLs("", onCluster(8), onCluster(10))
		if operations[0] != 3 {
			a.createACLs("", onCluster(12))
		}
		c := a.NewClient()
		logInScram(c, 1, user, "secret")
		metadata := metadataOf(own, hidden, a.Name("missing"))
		metadata.IncludeClusterAuthorizedOperations, metadata.IncludeTopicAuthorizedOperations = true, true
		Send[kmsg.Response](c, Same(metadata), Versions(8, 10))
		Send[kmsg.Response](c, Same(&kmsg.MetadataRequest{IncludeTopicAuthorizedOperations: true}), Since(8))
		Send[kmsg.Response](c, func(s Side) kmsg.Request {
			return &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{TopicID: ids[s].Topics[0].TopicID}}}
		}, Since(12))
		Send[kmsg.Response](c, func(s Side) kmsg.Request {
			return &kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: ids[s].Topics[0].TopicID}}, TimeoutMillis: adminTimeoutMs}
		}, Since(6))
		for _, name := range []string{own, hidden, a.Name("missing")} {
			for _, request := range []kmsg.Request{
				create(name), describeSettings(topicResource, name, "cleanup.policy"), incrementalChange(topicResource, name),
				&kmsg.DescribeTopicPartitionsRequest{Topics: []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: name}}, ResponsePartitionLimit: 9},
				&kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: 1}}, TimeoutMillis: adminTimeoutMs},
			} {
				Send[kmsg.Response](c, Same(request))
			}
		}
		moved := []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: own, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{1}}}}}
		for _, request := range []kmsg.Request{
			&kmsg.DescribeClusterRequest{EndpointType: 1, IncludeClusterAuthorizedOperations: true},
			&kmsg.AlterPartitionAssignmentsRequest{Topics: moved, AllowReplicationFactorChange: true, TimeoutMillis: adminTimeoutMs},
			&kmsg.CreateACLsRequest{Creations: []aclEntry{topicACL(user, hidden, 3, 2)}},
			&kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []credential{newCredential(a.Name("other"), 1)}},
			incrementalChange(brokerResource, "1", settingChange{Name: "leader.replication.throttled.rate", Op: 1}),
		} {
			Send[kmsg.Response](c, Same(request))
		}
	}
}
