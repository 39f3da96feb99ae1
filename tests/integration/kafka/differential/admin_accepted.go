// This file lists the accepted differences in the responses to administration requests.

package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func always(Difference) bool { return true }

// settingOf returns the name of the setting that a difference concerns.
func settingOf(d Difference) string {
	switch parent := d.Parents[Kafka].(type) {
	case kmsg.DescribeConfigsResponseResourceConfig:
		return parent.Name
	case kmsg.DescribeConfigsResponseResourceConfigConfigSynonym:
		return parent.Name
	}
	name, _, _ := strings.Cut(d.Note, "=")
	return name
}

func ofSettings(names ...string) func(Difference) bool {
	return func(d Difference) bool { return slices.Contains(names, settingOf(d)) }
}

func isOfBroker(d Difference) bool {
	return strings.Contains(render(d.Requests[Kafka]), "ResourceType:BROKER ")
}

func init() {
	Accept(clusterDifferences...)
	Accept(topicDifferences...)
	Accept(settingDifferences...)
	Accept(securityDifferences...)
}

var clusterDifferences = []Accepted{{
	API: "ApiVersions", Field: "ApiKeys*, SupportedFeatures*, FinalizedFeatures*",
	When:   "The requests, their versions and the features other than the finalized `metadata.version` differ.",
	Reason: "trilog reports what it offers, including versions for old clients. `transaction.version` is absent, so Java uses the older transaction protocol.",
	Applies: func(d Difference) bool {
		return !strings.HasPrefix(d.Field, "FinalizedFeatures") || d.Field == "FinalizedFeaturesEpoch" && d.Values[Trilog].(int64) >= 0 ||
			d.Field != "FinalizedFeaturesEpoch" && !strings.Contains(fmt.Sprint(d.Values[Kafka]), "metadata.version") &&
				(d.Field == "FinalizedFeatures" || !strings.Contains(fmt.Sprint(d.Parents[Kafka]), "metadata.version"))
	},
}, {
	API: "ApiVersions", Field: "ErrorCode",
	When:    "A malformed software name, or only one of the cluster id and the node id, is not refused.",
	Reason:  "trilog does not use the name, and checks each id that it is given. franz-go connects with such a name.",
	Applies: func(d Difference) bool { return d.Is(42, 0) || d.Is(42, 129) },
}, {
	API: "DescribeQuorum", Field: "Nodes",
	When: "The managers are also listed next to an error.", Reason: "Only a request for another partition than the metadata log gets this error, which franz-go reports.",
	Applies: func(d Difference) bool { return len(ErrorCodes(d.Responses[Kafka])) > 0 },
}, {
	API: "DescribeLogDirs", Field: "Dirs.TotalBytes, Dirs.Topics.Partitions.Size",
	When: "The size of the disk is unknown (-1), and an empty partition has a size.", Reason: "A log also holds Raft's entries. Java reports no total size, but the usable bytes.", Applies: always,
}, {
	API: "AlterClientQuotas", Field: "Entries.ErrorCode",
	When: "Setting a quota is refused.", Reason: "trilog has no quotas. The client gets an error that says so.",
	Applies: func(d Difference) bool {
		return d.Is(0, 42) && !d.Requests[Kafka].(*kmsg.AlterClientQuotasRequest).Entries[0].Ops[0].Remove
	},
}}

var topicDifferences = []Accepted{{
	API: "CreateTopics, Metadata", Field: "Topics, Topics.ErrorCode",
	When: "Kafka's internal topics do not exist and cannot be created (17).", Reason: "trilog stores that state elsewhere. [Monitors that read them](../kafka.md#differences-from-kafka) do not work.", Applies: noted("internal topic"),
}, {
	API: "Metadata", Field: "Topics, Topics.ErrorCode",
	When: "An automatically created topic is in the first response.", Reason: "This saves the client a retry.", Applies: noted("automatic creation"),
}, {
	API: "Metadata", Field: "Topics.ErrorCode",
	When: "The id of a forbidden topic is unknown (100).", Reason: "trilog's topic ids can be guessed. Java's consumer still reports a revoked permission as such.", Applies: func(d Difference) bool { return d.Is(29, 100) },
}, {
	API: "CreateTopics", Field: "Topics.ErrorCode",
	When:   "`a.b` and `a_b` may both exist, and one server accepts a replication factor of up to 3.",
	Reason: "The names do not collide in trilog's metrics, and topics gain replicas as servers join.", Applies: noted("colliding name", "more replicas than brokers"),
}, {
	API: "CreateTopics", Field: "Topics.TopicID",
	When: "A topic that is only validated has no id.", Reason: "Kafka's id belongs to no topic. Java returns the zero id.",
	Applies: func(d Difference) bool { return d.Requests[Kafka].(*kmsg.CreateTopicsRequest).ValidateOnly },
}}

var settingDifferences = []Accepted{{
	API: "CreateTopics, DescribeConfigs", Field: "Topics.Configs.Value, Resources.Configs.Value, Resources.Configs.ConfigSynonyms.Value",
	When:   "The defaults or effective values of retention, sizes, timestamps and durability differ.",
	Reason: "trilog reports the value that takes effect.",
	Applies: ofSettings("retention.ms", "flush.ms", "flush.messages", "log.flush.interval.messages", "unclean.leader.election.enable",
		"segment.bytes", "log.segment.bytes", "max.message.bytes", "message.max.bytes", "max.decompressed.message.bytes",
		"message.timestamp.after.max.ms", "log.message.timestamp.after.max.ms"),
}, {
	API: "CreateTopics", Field: "Topics.Configs.Value",
	When: "One server reports `min.insync.replicas` as 1 for a topic that sets it to 2.", Reason: "trilog reports the value that takes effect.",
	Applies: func(d Difference) bool { return settingOf(d) == "min.insync.replicas" && d.Is(2, 1) },
}, {
	API: "CreateTopics", Field: "Topics.Configs.Value",
	When: "A value such as `+2` or `TRUE` is reported in its canonical form.", Reason: "Kafka's DescribeConfigs reports that form too.",
	Applies: func(d Difference) bool {
		given := fmt.Sprint(d.Values[Kafka])
		return strings.ContainsAny(given, "+ ,") || given == "TRUE" || settingOf(d) == "min.cleanable.dirty.ratio"
	},
}, {
	API: "CreateTopics", Field: "Topics.ErrorCode",
	When:   "More in-sync replicas than a majority, messages above 16 MiB and dead-letter topics of share groups are refused.",
	Reason: "trilog could not honour them. The topic is not created, and the error names the setting.",
	Applies: func(d Difference) bool {
		_, value, _ := strings.Cut(d.Note, "=")
		number, _ := strconv.Atoi(strings.TrimSpace(value))
		highest, isLimited := map[string]int{"min.insync.replicas": 2, "max.message.bytes": 16842752}[settingOf(d)]
		return d.Is(0, 40) && (isLimited && number > highest || settingOf(d) == "errors.deadletterqueue.group.enable")
	},
}, {
	API: "CreateTopics", Field: "Topics.ErrorCode",
	When: "Small segments, removed settings and any `max.decompressed.message.bytes` are accepted.", Reason: "Programs for earlier versions of Kafka send them.",
	Applies: func(d Difference) bool {
		return d.Is(40, 0) && ofSettings("segment.bytes", "message.format.version", "max.decompressed.message.bytes")(d)
	},
}, {
	API: "DescribeConfigs", Field: "Resources.Configs",
	When: "`min.insync.replicas` comes from the defaults, and brokers lack many of Kafka's settings, such as `transaction.max.timeout.ms` and `offsets.retention.minutes`.", Reason: "trilog has no dynamic broker settings. A program that reads a missing setting gets no entry.",
	Applies: func(d Difference) bool {
		// The sources differ, so each system's entry is reported alone. Both must have the value 1.
		return d.Note == "internals" || slices.ContainsFunc(d.Values[:], func(entry any) bool {
			setting, _ := entry.(kmsg.DescribeConfigsResponseResourceConfig)
			return setting.Name == "min.insync.replicas" && setting.Value != nil && *setting.Value == "1"
		})
	},
}, {
	API: "AlterConfigs, IncrementalAlterConfigs, DescribeConfigs", Field: "Resources.ErrorCode, Resources.Configs.ReadOnly, Resources.Configs.Value",
	When: "The settings of brokers are read-only, and a missing `broker.rack` is empty.", Reason: "Flags configure trilog's servers.",
	Applies: func(d Difference) bool {
		return isOfBroker(d) && (d.Is(0, 42) || d.Is(40, 42) || d.Is(false, true) || settingOf(d) == "broker.rack" && d.Is(nil, ""))
	},
}}

var securityDifferences = []Accepted{{
	API: "CreateACLs, DescribeACLs", Field: "Results.ErrorCode, Resources",
	When:   "An ACL for a missing user or without an equivalent is refused, and an implied one is not listed.",
	Reason: "ACLs are [mapped to permissions](../kafka.md#logging-in). Create the user first. `kafka-acls --consumer` works, and so does `--producer` for an existing topic. Any other `CREATE` is refused, because the only permission that includes it also allows deleting topics.", Applies: noted("no equivalent", "implied"),
}, {
	API: "AlterUserSCRAMCredentials", Field: "Results.ErrorCode",
	When: "One request may set both mechanisms of a user, and a salt needs 16 bytes.", Reason: "Java and librdkafka generate longer salts. A shorter one that a program supplies is refused.", Applies: noted("both mechanisms", "short salt"),
}, {
	API: "SASLAuthenticate", Field: "ErrorCode",
	When: "A missing credential fails in the second step of SCRAM, not in the first.", Reason: "The response must not reveal which users exist. Java reports the same exception.", Applies: noted("no such credential"),
}, {
	API: "SASLHandshake, SASLAuthenticate", Field: "SupportedMechanisms, (outcome)",
	When: "A request out of order always gets error 34, with the mechanisms.", Reason: "Clients log in once and in order. franz-go returns the error to a program that sends such a request itself.", Applies: noted("already logged in", "no handshake"),
}}
