"""The tests of imports in their second mode of authentication. See `long_import_logins.py` in the Python suite."""

# ruff: noqa: F401
import pytest
from test_attributes import (
    broker,
    test_another_process_finds_a_message_by_the_form_of_its_id,
    test_every_route_shows_what_was_set,
    test_messages_obey_the_attributes,
    test_the_first_definition_gives_the_defaults_and_they_outlast_a_kill,
)
from test_imported_clusters import (
    cluster,
    sharing,
    test_a_cluster_topic_has_its_attributes_at_every_member,
    test_a_plain_topic_with_the_name_of_a_shared_stream_stays_private,
    test_a_private_stream_reaches_the_child_and_no_other_member,
    test_a_private_stream_with_a_name_of_the_cluster_stays_private,
    test_a_queue_with_two_instances_keeps_its_defaults_and_fails_over,
    test_a_stream_of_a_cluster_topic_reaches_all_members,
    test_a_stream_shares_the_cluster_topic_object_of_its_name,
    test_a_topic_inherits_from_the_base_topic_and_fills_a_cluster_queue,
    test_aliases_of_queue_managers_lead_to_a_member,
    test_all_topics_cross_cluster_channels,
    test_equal_subscriptions_of_two_queue_managers_both_get_a_publication,
    test_local_publications_and_removals_stay_at_their_broker,
    test_open_options_override_the_binding_and_select_the_local_instance,
    test_retained_publications_and_their_removal_reach_all_brokers,
    test_retained_publications_are_shared_again_after_a_crash,
    test_the_topic_object_of_a_stream_keeps_its_attributes,
)

from harness.imports import switched_logins

pytestmark = pytest.mark.long
