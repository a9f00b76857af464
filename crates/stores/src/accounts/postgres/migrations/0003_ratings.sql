-- Players' ratings, one for each rule set, as newer versions of the existing server keep them. Like the other tables it is
-- adopted where it is there: none of its rows is touched, columns that it lacks are added, and it keeps its own
-- constraints, indexes and policies.

do $migration$
declare
    missing record;
    privileged constant text := $policy$
        coalesce(nullif(current_setting('request.jwt.claims', true), '')::jsonb ->> 'role', 'service_role')
            = 'service_role'
    $policy$;
begin
    if to_regclass('player_elo_ratings') is null then
        create table player_elo_ratings (
            player_id text not null references players (id) on delete cascade,
            rule_set_id text not null,
            elo_rating integer not null default 1200 check (elo_rating >= 0),
            games_played integer not null default 0 check (games_played >= 0),
            wins integer not null default 0 check (wins >= 0),
            losses integer not null default 0 check (losses >= 0),
            draws integer not null default 0 check (draws >= 0),
            highest_elo integer not null default 1200 check (highest_elo >= 0),
            created_at timestamptz not null default now(),
            updated_at timestamptz not null default now(),
            primary key (player_id, rule_set_id),
            constraint player_elo_ratings_games_are_the_sum check (games_played = wins + losses + draws),
            constraint player_elo_ratings_highest_was_reached
                check (games_played = 0 or highest_elo >= elo_rating)
        );
        -- The order of the leaderboard.
        create index player_elo_ratings_by_place
            on player_elo_ratings (rule_set_id, elo_rating desc, games_played desc, player_id);
        alter table player_elo_ratings enable row level security;
        execute format(
            'create policy service_writes on player_elo_ratings using (%s) with check (%s)', privileged, privileged
        );
        create policy all_read on player_elo_ratings for select using (true);
        return;
    end if;

    for missing in
        select wanted.name, wanted.type
        from (values
            ('wins', 'integer default 0'),
            ('losses', 'integer default 0'),
            ('draws', 'integer default 0'),
            ('highest_elo', 'integer default 1200'),
            ('created_at', 'timestamptz default now()'),
            ('updated_at', 'timestamptz default now()')
        ) as wanted (name, type)
        where not exists (
            select from pg_attribute
            where attrelid = to_regclass('player_elo_ratings') and attname = wanted.name and not attisdropped
        )
    loop
        execute format('alter table player_elo_ratings add column %I %s', missing.name, missing.type);
    end loop;

    -- A player has one rating by a rule set. Two must be told apart by their owner first.
    if not exists (
        select from pg_index
        where indrelid = to_regclass('player_elo_ratings') and indisunique and indimmediate and indpred is null
            and (
                select array_agg(attname::text order by attname) from pg_attribute
                where attrelid = indrelid and attnum = any (indkey)
            ) = array['player_id', 'rule_set_id']
    ) then
        create unique index player_elo_ratings_unique on player_elo_ratings (player_id, rule_set_id);
    end if;
end
$migration$;

-- The functions that belong to it, for other programs. One that is there already is kept.
do $migration$
begin
    if to_regproc('get_or_create_player_elo') is null then
        create function get_or_create_player_elo(
            p_player_id text, p_rule_set_id text, p_initial_elo integer default 1200
        ) returns player_elo_ratings language sql as $function$
            insert into player_elo_ratings (player_id, rule_set_id, elo_rating, highest_elo)
            values (p_player_id, p_rule_set_id, p_initial_elo, p_initial_elo)
            on conflict (player_id, rule_set_id) do nothing;
            select * from player_elo_ratings where player_id = p_player_id and rule_set_id = p_rule_set_id
        $function$;
    end if;

    if to_regproc('update_player_elo') is null then
        -- The result is `win`, `loss` or `draw`.
        create function update_player_elo(
            p_player_id text, p_rule_set_id text, p_new_elo integer, p_result text
        ) returns player_elo_ratings language sql as $function$
            select get_or_create_player_elo(p_player_id, p_rule_set_id);
            update player_elo_ratings
            set elo_rating = p_new_elo, highest_elo = greatest(highest_elo, p_new_elo),
                games_played = games_played + (p_result in ('win', 'loss', 'draw'))::integer,
                wins = wins + (p_result = 'win')::integer,
                losses = losses + (p_result = 'loss')::integer,
                draws = draws + (p_result = 'draw')::integer,
                updated_at = now()
            where player_id = p_player_id and rule_set_id = p_rule_set_id
            returning *
        $function$;
    end if;

    if to_regproc('batch_update_player_elos') is null then
        -- Takes a list of objects with the keys `player_id`, `rule_set_id`, `new_elo` and `result`.
        create function batch_update_player_elos(updates jsonb) returns setof player_elo_ratings
        language sql as $function$
            select updated.*
            from jsonb_to_recordset(updates)
                as wanted (player_id text, rule_set_id text, new_elo integer, result text),
                lateral update_player_elo(player_id, rule_set_id, new_elo, result) as updated
        $function$;
    end if;

    if to_regproc('get_elo_leaderboard') is null then
        create function get_elo_leaderboard(
            p_rule_set_id text, p_limit integer default 50, p_offset integer default 0
        ) returns table (
            player_id text, player_name text, elo_rating integer, games_played integer, wins integer,
            losses integer, draws integer, win_rate numeric, highest_elo integer
        ) language sql stable as $function$
            select
                p.id, p.name, r.elo_rating, r.games_played, r.wins, r.losses, r.draws,
                case when r.games_played > 0 then round(100.0 * r.wins / r.games_played, 2) else 0 end,
                r.highest_elo
            from player_elo_ratings r join players p on p.id = r.player_id
            where r.rule_set_id = p_rule_set_id
            order by r.elo_rating desc, r.games_played desc, r.player_id
            limit p_limit offset p_offset
        $function$;
    end if;
end
$migration$;
