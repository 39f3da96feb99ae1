// These scenarios describe and change the settings of topics, brokers and groups.

package main

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	topicResource  = kmsg.ConfigResourceTypeTopic
	brokerResource = kmsg.ConfigResourceTypeBroker
	groupResource  = kmsg.ConfigResourceType(32)
)

type settingChange = kmsg.IncrementalAlterConfigsRequestResourceConfig

func init() {
	Register(Scenario{Name: "admin-setting-values", Slow: true, Run: adminScenario(settingValues)})
	Register(Scenario{Name: "admin-setting-changes", Runs: 3, Run: adminScenario(changeSettings)})
	Register(Scenario{Name: "admin-resources", Run: adminScenario(otherResources)})
}

func describeSettings(kind kmsg.ConfigResourceType, name string, settings ...string) *kmsg.DescribeConfigsRequest {
	resource := kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name, ConfigNames: settings}
	return &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{resource}}
}

func incrementalChange(kind kmsg.ConfigResourceType, name string, changes ...settingChange) *kmsg.IncrementalAlterConfigsRequest {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: name, Configs: changes}
	return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
}

// replacingChange returns the AlterConfigs request with the same resources and values.
func replacingChange(incremental *kmsg.IncrementalAlterConfigsRequest) *kmsg.AlterConfigsRequest {
	request := &kmsg.AlterConfigsRequest{ValidateOnly: incremental.ValidateOnly}
	for _, given := range incremental.Resources {
		resource := kmsg.AlterConfigsRequestResource{ResourceType: given.ResourceType, ResourceName: given.ResourceName}
		for _, change := range given.Configs {
			resource.Configs = append(resource.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: change.Name, Value: change.Value})
		}
		request.Resources = append(request.Resources, resource)
	}
	return request
}

func keepCreatedSettings(names ...string) func(Side, *kmsg.CreateTopicsResponse) {
	return func(_ Side, response *kmsg.CreateTopicsResponse) {
		for index := range response.Topics {
			keepOnly(&response.Topics[index].Configs, func(c kmsg.CreateTopicsResponseTopicConfig) bool { return slices.Contains(names, c.Name) })
		}
	}
}

// withoutWording keeps only whether a setting has documentation.
func withoutWording(_ Side, response *kmsg.DescribeConfigsResponse) {
	for _, resource := range response.Resources {
		for index, setting := range resource.Configs {
			if setting.Documentation != nil {
				resource.Configs[index].Documentation = new("")
			}
		}
	}
}

// candidateValues holds valid and invalid values for each of Kafka's types, at all its limits.
var candidateValues = map[kmsg.ConfigType][]string{
	kmsg.ConfigTypeBoolean: {"true", "false", "TRUE", " False ", "1", "yes", ""},
	kmsg.ConfigTypeString:  {"producer", "gzip", " zstd", "GZIP", "uncompressed", "none", "CreateTime", "LogAppendTime", "createtime", ""},
	kmsg.ConfigTypeInt:     append(integerValues, "-131073", "-131072", "4", "9", "10", "17", "18", "22", "23", "1048575", "2147483639", "2147483648"),
	kmsg.ConfigTypeLong:    append(integerValues, "-9223372036854775808", "9007199254740993", "9223372036854775807", "9223372036854775808"),
	kmsg.ConfigTypeDouble:  {"0", "1", "0.50", ".25", "1e-4", "0.00025", "1.01", "-0.1", "0x1", "half", ""},
	kmsg.ConfigTypeList:    {"", "delete", "compact, delete", "delete,compact", "compact,compact", "compact,", "Compact", "*", "0:1", "0:1, 1:2", "0:1,*", "0"},
}

var integerValues = []string{"-3", "-2", "-1", "0", "1", "2", "3", "+2", " 02 ", "1048576", "2147483647", "1.0", "1e3", "0x10", "ten", ""}

// settingValues tries every candidate for every setting that Kafka has.
func settingValues(a *adminRun) {
	all := describeSettings(topicResource, a.marker.Name)
	all.IncludeSynonyms, all.IncludeDocumentation = true, true
	described := Send[*kmsg.DescribeConfigsResponse](a.c, Same(all), Since(3), Adjust(withoutWording))
	validate := func(name, value string) {
		settings := []kmsg.CreateTopicsRequestTopicConfig{{Name: name, Value: &value}}
		topics := []kmsg.CreateTopicsRequestTopic{{Topic: a.Name("t"), NumPartitions: 1, ReplicationFactor: 1, Configs: settings}}
		request := &kmsg.CreateTopicsRequest{Topics: topics, TimeoutMillis: adminTimeoutMs, ValidateOnly: true}
		Send[kmsg.Response](a.c, Same(request), Versions(5, 6), Note(name+"="+value), Adjust(keepCreatedSettings(name)))
	}
	for _, setting := range described[Kafka].Resources[0].Configs {
		for _, value := range candidateValues[setting.ConfigType] {
			validate(setting.Name, value)
		}
	}
	validate("no.such.setting", "1")
	validate("message.format.version", "2.8")
}

var changeableSettings = map[string][]string{
	"cleanup.policy":                        {"compact", "delete", "compact,delete", "shred"},
	"retention.ms":                          {"-1", "0", "604800000", "86400000", "9223372036854775807", "soon"},
	"retention.bytes":                       {"-1", "0", "1000000"},
	"min.compaction.lag.ms":                 {"0", "5000"},
	"max.compaction.lag.ms":                 {"1000", "9000"},
	"message.timestamp.type":                {"CreateTime", "LogAppendTime"},
	"leader.replication.throttled.replicas": {"0:1", "1:1,0:1", "*"},
	"no.such.setting":                       {"1"},
}

func changeSettings(a *adminRun) {
	topic := a.CreateTopic("t", 1)
	var names []string
	for name := range changeableSettings {
		names = append(names, name)
	}
	slices.Sort(names)
	for range 50 {
		request := &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: a.Chance(6)}
		for range Pick(a.Run, 1, 1, 1, 1, 2) {
			var changes []settingChange
			for _, name := range drawSome(a.Run, names...) {
				change := settingChange{Name: name, Value: new(Pick(a.Run, changeableSettings[name]...)), Op: Pick[kmsg.IncrementalAlterConfigOp](a.Run, 0, 0, 0, 1)}
				if strings.HasSuffix(name, "policy") || strings.HasSuffix(name, "replicas") || a.Chance(12) {
					change.Op = Pick[kmsg.IncrementalAlterConfigOp](a.Run, 0, 1, 2, 3)
				}
				if a.Chance(15) {
					change.Value = nil
				}
				changes = append(changes, change)
			}
			request.Resources = append(request.Resources, incrementalChange(topicResource, topic.Name, changes...).Resources...)
		}
		// Kafka may never answer an AlterConfigs request that lists a resource twice.
		if a.Chance(3) && len(request.Resources) == 1 {
			Send[kmsg.Response](a.c, Same(replacingChange(request)))
		} else {
			Send[kmsg.Response](a.c, Same(request))
		}
		a.settle()
		describe := describeSettings(topicResource, topic.Name, names...)
		describe.IncludeSynonyms, describe.IncludeDocumentation = a.Chance(2), a.Chance(4)
		Send[kmsg.Response](a.c, Same(describe), Adjust(withoutWording))
	}
}

func otherResources(a *adminRun) {
	value := map[kmsg.ConfigResourceType]settingChange{
		brokerResource: {Name: "log.retention.ms", Value: new("1000")},
		groupResource:  {Name: "share.auto.offset.reset", Value: new("never")},
	}
	for _, resource := range []kmsg.DescribeConfigsRequestResource{
		{ResourceType: topicResource, ResourceName: a.Name("missing")}, {ResourceType: topicResource, ResourceName: "a/b"},
		{ResourceType: topicResource}, {ResourceType: brokerResource, ResourceName: "1"}, {ResourceType: brokerResource, ResourceName: "77"},
		{ResourceType: brokerResource, ResourceName: "one"}, {ResourceType: brokerResource}, {ResourceType: 8}, {ResourceType: 8, ResourceName: "77"},
		{ResourceType: 16}, {ResourceType: groupResource}, {ResourceType: groupResource, ResourceName: a.Name("g")}, {ResourceType: 3, ResourceName: "x"},
	} {
		kind, name := resource.ResourceType, resource.ResourceName
		Send[kmsg.Response](a.c, Same(describeSettings(kind, name, "share.auto.offset.reset")))
		change, isKnown := value[kind]
		if !isKnown {
			change = settingChange{Name: "retention.ms", Value: new("1000")}
		}
		request := incrementalChange(kind, name, change)
		request.ValidateOnly = true
		Send[kmsg.Response](a.c, Same(request))
		Send[kmsg.Response](a.c, Same(replacingChange(request)))
	}
	Send[kmsg.Response](a.c, Same(incrementalChange(brokerResource, "1", settingChange{Name: "leader.replication.throttled.rate", Op: 1})))
	empty := describeSettings(topicResource, a.marker.Name)
	empty.Resources[0].ConfigNames = []string{}
	Send[kmsg.Response](a.c, Same(empty))
	// Health checks and user interfaces read these values. Their sources depend on the installation.
	values := describeSettings(brokerResource, "1", "min.insync.replicas", "default.replication.factor", "offsets.topic.replication.factor", "num.partitions",
		"node.id", "broker.id", "broker.rack", "auto.create.topics.enable", "delete.topic.enable", "log.cleanup.policy", "log.segment.bytes", "socket.request.max.bytes")
	Send[kmsg.Response](a.c, Same(values), Since(3), Adjust(func(_ Side, response *kmsg.DescribeConfigsResponse) {
		for index := range response.Resources[0].Configs {
			response.Resources[0].Configs[index].Source = 0
		}
	}))
	Send[kmsg.Response](a.c, Same(describeSettings(brokerResource, "1", "num.io.threads")), Note("internals"))
	for _, kinds := range [][]int8{nil, nil, {2}, {4}, {8}, {16}, {2, 4}, {3}, {2, 0}} {
		versions := Since(1)
		if kinds == nil {
			versions = Since(0)
		}
		Send[kmsg.Response](a.c, Same(&kmsg.ListConfigResourcesRequest{ResourceTypes: kinds}), versions, Adjust(func(_ Side, response *kmsg.ListConfigResourcesResponse) {
			keepOnly(&response.ConfigResources, func(r kmsg.ListConfigResourcesResponseConfigResource) bool { return a.Owns(r.Name) || r.Name == "1" })
			slices.SortStableFunc(response.ConfigResources, func(x, y kmsg.ListConfigResourcesResponseConfigResource) int { return int(x.Type - y.Type) })
		}))
	}
}
