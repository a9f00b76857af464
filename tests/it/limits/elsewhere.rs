//! Rows that other tests cover, because the limit belongs to one component or is too large to reach from outside.

/// Test names, keyed by the text in the first column of their rows.
pub(super) const TRIED_BY: &[(&str, &str)] = &[
    ("Connections of one node", "a_connection_above_the_bound_is_closed_at_once"),
    ("Time for the head of a request", "each_silence_of_a_client_has_its_end"),
    ("Time between two requests", "each_silence_of_a_client_has_its_end"),
    ("Time for which a client reads none of a response", "a_client_that_takes_nothing_is_cut"),
    ("IP addresses tracked for rate limits", "only_so_many_clients_are_counted"),
    (
        "Sockets of one node, until their close is in the Raft log",
        "a_node_that_owes_too_many_goodbyes_lets_nobody_in_until_it_has_said_them",
    ),
    ("Binary attachments", "binary_attachments_cut_a_websocket_off"),
    (
        "Sustained events of one socket per second",
        "a_burst_passes_with_a_warning_then_the_rate_holds_then_a_flood_is_cut",
    ),
    (
        "Events and requests of one player per second, across all their sockets",
        "all_sockets_of_a_player_and_his_requests_share_one_limit",
    ),
    (
        "PROXY protocol header",
        "what_a_proxy_says_of_its_client_has_an_end",
    ),
    ("Reason of a ban", "a_ban_says_why_in_so_many_words"),
    ("Bans", "another_ban_than_the_last_that_fits_is_refused"),
    (
        "Rejected events of one socket that count as one such second",
        "a_socket_that_floods_is_cut_within_its_first_second",
    ),
    (
        "Seconds with too many events",
        "a_burst_passes_with_a_warning_then_the_rate_holds_then_a_flood_is_cut",
    ),
    ("Bytes of an event that count as one event", "a_large_event_counts_like_many"),
    (
        "Packets queued for one client",
        "a_polling_player_who_sends_and_never_polls_is_cut_and_the_opponent_wins_as_usual",
    ),
    (
        "Time without a response to `ping`",
        "a_socket_that_answers_pings_stays_and_a_silent_one_is_cut",
    ),
    ("Token", "a_huge_token_is_not_looked_at"),
    ("Body of an admin's announcement", "what_is_too_large_is_not_said"),
    (
        "Name of an event that admins may announce",
        "an_event_that_is_none_of_the_games_has_a_short_name_of_its_own",
    ),
    ("Animations of one player in a turn", "a_player_may_begin_only_so_many_animations_in_a_turn"),
    ("Time for which clocks are paused in a turn", "clocks_stand_still_for_only_so_long_in_a_turn"),
    (
        "Cancelled choices and animations of one player in a battle",
        "a_player_may_repeat_himself_only_so_often",
    ),
    ("Choices and animations of a battle, of both players", "one_input_too_many_aborts_the_battle"),
    ("Players blocked by one player", "a_player_may_not_want_to_meet_only_so_many"),
    (
        "Failed attempts for one verification code",
        "verifying_a_code_does_not_use_it_up_and_five_wrong_ones_do",
    ),
    (
        "Time until another code is sent to an email address",
        "a_code_is_sent_once_a_minute_for_an_address_and_purpose",
    ),
    ("Codes for an email address in an hour", "addresses_and_sources_get_only_so_many_codes"),
    ("Codes for an IP address in an hour", "addresses_and_sources_get_only_so_many_codes"),
    (
        "Spectators in a private room",
        "a_party_has_only_so_many_spectators_whichever_way_they_become_some",
    ),
    ("Accounts", "another_account_than_the_last_that_fits_is_refused"),
    (
        "Connected sessions",
        "another_session_than_the_last_that_fits_is_refused_until_one_is_closed",
    ),
    ("Older sockets tracked for one session", "of_many_sockets_the_oldest_is_forgotten"),
    ("Players in the matchmaking queue", "a_full_house_refuses_and_empties_again"),
    ("Battles", "a_full_house_refuses_and_empties_again"),
    ("Private rooms", "too_many_parties_are_refused_until_some_have_ended"),
    (
        "Private rooms in which a player has sessions",
        "sessions_that_are_gone_count_among_the_parties_of_a_player",
    ),
    (
        "Verification codes sent in the last 10 min",
        "a_full_store_of_codes_refuses_new_ones_and_empties_again",
    ),
    (
        "Email and IP addresses tracked for code limits",
        "a_full_store_of_codes_refuses_new_ones_and_empties_again",
    ),
    (
        "Revoked logins that have not expired",
        "the_family_refreshed_least_recently_makes_place_and_revocations_never_do",
    ),
    (
        "Logins whose newest refresh token is tracked",
        "the_family_refreshed_least_recently_makes_place_and_revocations_never_do",
    ),
    (
        "Request IDs remembered for one player",
        "only_the_newest_64_client_keys_are_remembered",
    ),
    ("Settings file", "a_file_may_be_as_large_as_its_limit_and_no_larger"),
    ("Secret file", "a_file_may_be_as_large_as_its_limit_and_no_larger"),
    ("Certificate, key or CA file", "a_file_may_be_as_large_as_its_limit_and_no_larger"),
    ("PostgreSQL password file", "a_file_may_be_as_large_as_its_limit_and_no_larger"),
    ("Rule set file", "a_file_may_be_as_large_as_its_limit_and_no_larger"),
    ("Data file of a pack", "a_file_that_is_too_large_is_refused"),
    ("Data files of a pack", "a_pack_may_have_only_so_much_of_everything"),
    ("Species of a pack", "a_pack_may_have_only_so_much_of_everything"),
    ("Skills of a pack", "a_pack_may_have_only_so_much_of_everything"),
    ("ID in a pack", "a_pack_may_have_only_so_much_of_everything"),
    ("Rule sets of a pack", "files_are_read_as_people_save_them_and_other_files_are_left_alone"),
    ("Scripted rules, uncompressed", "rules_with_their_map_have_only_so_many_bytes"),
    ("Scripted rules, compressed", "a_pack_is_as_large_as_it_may_be_and_no_larger"),
    ("One part of scripted rules in the Raft log", "a_pack_is_as_large_as_it_may_be_and_no_larger"),
    (
        "Packs stored by a cluster",
        "one_pack_too_many_takes_the_place_of_the_oldest_that_nothing_needs",
    ),
    ("Packs loaded by a node", "nodes_and_packs_are_bounded"),
    (
        "Unauthenticated peer connections",
        "for_one_stranger_too_many_the_oldest_goes_and_no_other",
    ),
    ("Time for the peer handshake", "strangers_are_let_go_at_every_stage_while_the_cluster_works"),
    ("Peer handshake message", "what_is_written_is_read_and_nothing_larger_than_allowed"),
    ("Peer connections", "of_too_many_connections_of_peers_the_silent_ones_go"),
    ("Any other message", "what_is_written_is_read_and_nothing_larger_than_allowed"),
    ("Notice outside the Raft log", "what_is_too_large_or_too_much_is_dropped_and_counted"),
    ("Notices waiting to be processed", "what_is_too_large_or_too_much_is_dropped_and_counted"),
    ("Nodes that a cluster has ever had", "nodes_and_packs_are_bounded"),
    (
        "Requests of one node waiting for commit",
        "a_full_queue_says_busy_and_what_it_took_is_done",
    ),
    (
        "Requests of one node whose replies are remembered",
        "a_node_that_keeps_all_its_requests_open_is_refused",
    ),
    (
        "Nesting depth of a Node server's broadcast",
        "a_broadcast_is_nested_only_so_deep",
    ),
    ("Rooms in a Node server's broadcast", "a_broadcast_names_only_so_many_rooms"),
    ("Concurrent HAProxy agent checks", "who_holds_on_to_all_places_keeps_them_for_a_moment_only"),
    ("Data read from an agent check", "what_is_sent_is_thrown_away_and_the_line_comes"),
    ("Concurrent operator commands", "one_caller_too_many_waits_until_another_has_left"),
    (
        "Connections to the console's own port",
        "a_connection_above_the_bound_is_refused_until_another_closes",
    ),
];
