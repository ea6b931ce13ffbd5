"""The behaviour tests of the importers that run in one mode, with authentication if they have none, and otherwise without it.

Tests of users and permissions have no second mode, and those with the fixture `logins` run in both anyway.
"""

# ruff: noqa: F401
from harness.imports import switched_logins
from test_copies import test_a_streaming_queue_of_ibm_mq_copies_to_the_topic_of_an_alias
from test_counterparts import (
    members,
    test_a_cluster_queue_gets_messages_from_every_member_without_a_consumer,
    test_a_connector_for_websocket_serves_nothing_else,
    test_address_rules_of_ibm_mq_keep_clients_out,
    test_at_the_limit_of_the_disk_senders_are_refused_and_consumers_go_on,
    test_only_a_slow_subscriber_that_is_not_durable_loses_publications,
    test_only_empty_idle_queues_of_the_policy_go,
)
from test_generated_mqsc import (
    test_an_imported_cluster_spreads_work_and_outlasts_a_member,
    test_every_name_of_an_imported_network_leads_where_it_did,
    test_imported_clusters_choose_instances_as_ibm_mq_does,
)
from test_import_advice import (
    site,
    test_a_composite_queue_with_wildcards,
    test_a_connector_for_all_protocols,
    test_a_link_in_one_direction_with_a_filter,
    test_a_link_with_tls,
    test_broker_names,
    test_delays_with_time_stamping,
    test_idle_queues,
    test_limits,
    test_monitoring_and_reload,
    test_nested_properties_of_plugins,
    test_remote_consumers_with_equal_priority,
    test_shared_storage,
    test_the_addresses_of_peers,
    test_the_reverse_direction_of_a_duplex_link,
)
from test_imported_scenarios import (
    imported_site,
    test_a_stream_has_its_own_topic_string_at_each_member_of_a_hierarchy,
    test_a_uniform_cluster_strands_no_message,
    test_channel_joins_keep_their_hop_counts_filters_and_archives,
    test_distributed_queuing_crosses_a_hub_and_reports_what_it_cannot_deliver,
    test_named_objects_of_each_kind_keep_their_positions,
)
from test_streams_by_mqsc import test_the_model_queue_for_streams_creates_none
