//! Rows that other tests cover, because the limit belongs to one component or is too large to reach from outside.

/// Test names, keyed by the text in the first column of their rows.
pub(super) const TRIED_BY: &[(&str, &str)] = &[
    ("Connections of one node", "a_connection_above_the_bound_is_closed_at_once"),
    ("Time for the head of a request", "each_silence_of_a_client_has_its_end"),
    ("Time between two requests", "each_silence_of_a_client_has_its_end"),
    ("Time in which a client takes nothing of an answer", "a_client_that_takes_nothing_is_cut"),
    ("Addresses whose requests are counted", "only_so_many_clients_are_counted"),
    (
        "Sockets of one node, until the log knows of their end",
        "a_node_that_owes_too_many_goodbyes_lets_nobody_in_until_it_has_said_them",
    ),
    ("Binary attachments", "binary_attachments_cut_a_websocket_off"),
    (
        "Events of one socket in a second, in the long run",
        "a_burst_passes_with_a_warning_then_the_rate_holds_then_a_flood_is_cut",
    ),
    (
        "Events and requests of one player in a second, by all his sockets",
        "all_sockets_of_a_player_and_his_requests_share_one_limit",
    ),
    (
        "What a proxy says of its client before HTTP begins",
        "what_a_proxy_says_of_its_client_has_an_end",
    ),
    ("Reason of a ban", "a_ban_says_why_in_so_many_words"),
    ("Bans", "another_ban_than_the_last_that_fits_is_refused"),
    (
        "Refused events of one socket that count as one such second",
        "a_socket_that_floods_is_cut_within_its_first_second",
    ),
    (
        "Seconds with too many events",
        "a_burst_passes_with_a_warning_then_the_rate_holds_then_a_flood_is_cut",
    ),
    ("Bytes of an event that count as one event", "a_large_event_counts_like_many"),
    (
        "Packets that wait for one client",
        "a_polling_player_who_sends_and_never_polls_is_cut_and_the_opponent_wins_as_usual",
    ),
    (
        "Silence of a client that is asked by `ping`",
        "a_socket_that_answers_pings_stays_and_a_silent_one_is_cut",
    ),
    ("Token", "a_huge_token_is_not_looked_at"),
    ("Announcement of an admin, the whole body", "what_is_too_large_is_not_said"),
    (
        "Name of an event that admins may announce",
        "an_event_that_is_none_of_the_games_has_a_short_name_of_its_own",
    ),
    ("Animations of one player in a turn", "a_player_may_begin_only_so_many_animations_in_a_turn"),
    ("Time that clocks stand still in a turn", "clocks_stand_still_for_only_so_long_in_a_turn"),
    (
        "Choices that a player takes back, and animations, in a battle",
        "a_player_may_repeat_himself_only_so_often",
    ),
    ("Choices and animations of a battle, of both players", "one_input_too_many_aborts_the_battle"),
    ("Players whom one does not want to meet", "a_player_may_not_want_to_meet_only_so_many"),
    (
        "Wrong tries of a code that was sent by mail",
        "verifying_a_code_does_not_use_it_up_and_five_wrong_ones_do",
    ),
    (
        "Time until another code is sent to an address",
        "a_code_is_sent_once_a_minute_for_an_address_and_purpose",
    ),
    ("Codes for an e-mail address in an hour", "addresses_and_sources_get_only_so_many_codes"),
    ("Codes for a client's address in an hour", "addresses_and_sources_get_only_so_many_codes"),
    (
        "Spectators in a private room",
        "a_party_has_only_so_many_spectators_whichever_way_they_become_some",
    ),
    ("Accounts", "another_account_than_the_last_that_fits_is_refused"),
    (
        "Sessions that are connected",
        "another_session_than_the_last_that_fits_is_refused_until_one_is_closed",
    ),
    ("Older sockets of one session that are known", "of_many_sockets_the_oldest_is_forgotten"),
    ("Players who wait for an opponent", "a_full_house_refuses_and_empties_again"),
    ("Battles", "a_full_house_refuses_and_empties_again"),
    ("Private rooms", "too_many_parties_are_refused_until_some_have_ended"),
    (
        "Private rooms in which a player has sessions",
        "sessions_that_are_gone_count_among_the_parties_of_a_player",
    ),
    (
        "Codes that were sent by mail in the last 10 min",
        "a_full_store_of_codes_refuses_new_ones_and_empties_again",
    ),
    (
        "Addresses for which codes are counted",
        "a_full_store_of_codes_refuses_new_ones_and_empties_again",
    ),
    (
        "Logins that were given up and would still be good",
        "the_family_refreshed_least_recently_makes_place_and_revocations_never_do",
    ),
    (
        "Logins whose newest refresh token is known",
        "the_family_refreshed_least_recently_makes_place_and_revocations_never_do",
    ),
    (
        "Request ids of a player that are remembered",
        "only_the_newest_64_client_keys_are_remembered",
    ),
    ("File of settings", "a_file_may_be_as_large_as_its_limit_and_no_larger"),
    ("File of a secret", "a_file_may_be_as_large_as_its_limit_and_no_larger"),
    ("Certificates, keys and authorities", "a_file_may_be_as_large_as_its_limit_and_no_larger"),
    ("PostgreSQL's file of passwords", "a_file_may_be_as_large_as_its_limit_and_no_larger"),
    ("File of a rule set", "a_file_may_be_as_large_as_its_limit_and_no_larger"),
    ("Data file of a pack", "a_file_that_is_too_large_is_refused"),
    ("Data files of a pack", "a_pack_may_have_only_so_much_of_everything"),
    ("Species of a pack", "a_pack_may_have_only_so_much_of_everything"),
    ("Skills of a pack", "a_pack_may_have_only_so_much_of_everything"),
    ("Id in a pack", "a_pack_may_have_only_so_much_of_everything"),
    ("Rule sets of a pack", "files_are_read_as_people_save_them_and_other_files_are_left_alone"),
    ("Rules of a studio, as they are written", "rules_with_their_map_have_only_so_many_bytes"),
    ("The same, packed", "a_pack_is_as_large_as_it_may_be_and_no_larger"),
    ("One part of them on its way into the log", "a_pack_is_as_large_as_it_may_be_and_no_larger"),
    (
        "Packs that a cluster keeps",
        "one_pack_too_many_takes_the_place_of_the_oldest_that_nothing_needs",
    ),
    ("Packs that a node knows", "nodes_and_packs_are_bounded"),
    (
        "Connections that have not proved to be a node's",
        "for_one_stranger_too_many_the_oldest_goes_and_no_other",
    ),
    ("Time for that proof", "strangers_are_let_go_at_every_stage_while_the_cluster_works"),
    ("Message of that proof", "what_is_written_is_read_and_nothing_larger_than_allowed"),
    ("Connections of nodes", "of_too_many_connections_of_peers_the_silent_ones_go"),
    ("Any other message", "what_is_written_is_read_and_nothing_larger_than_allowed"),
    ("Notice beside the log", "what_is_too_large_or_too_much_is_dropped_and_counted"),
    ("Notices that wait to be carried out", "what_is_too_large_or_too_much_is_dropped_and_counted"),
    ("Nodes that a cluster has ever had", "nodes_and_packs_are_bounded"),
    (
        "Requests of one node that wait for commit",
        "a_full_queue_says_busy_and_what_it_took_is_done",
    ),
    (
        "Requests of one node whose answers are remembered",
        "a_node_that_keeps_all_its_requests_open_is_refused",
    ),
    (
        "Lists and objects in each other, in what a Node server broadcasts",
        "a_broadcast_is_nested_only_so_deep",
    ),
    ("Rooms that it names", "a_broadcast_names_only_so_many_rooms"),
    ("Agent checks of HAProxy at once", "who_holds_on_to_all_places_keeps_them_for_a_moment_only"),
    ("What is heard of an agent check", "what_is_sent_is_thrown_away_and_the_line_comes"),
    ("Commands of operators at once", "one_caller_too_many_waits_until_another_has_left"),
    (
        "Connections to the console's own port",
        "a_connection_above_the_bound_is_refused_until_another_closes",
    ),
];
