//! `serverv2.battle_seats`: all seats of the battles that `battle_records` cannot describe. That table may belong to the
//! studio, and stays as it is.
//!
//! The table may be missing (`accounts/postgres/requirements.rs`). Reports that need it then wait in the cluster.

use serverv2_machine::{Score, Standing};

use crate::accounts::postgres::erase::has_battle_seats;
use crate::accounts::postgres::error::QueryError;
use crate::accounts::postgres::pool::PgTransaction;
use crate::reports::{Report, ReportSeat, ReportSide};

/// Writes the seats of a report whose row exists, if it has any. Those that have a result stay as they are.
pub(super) async fn write(tx: &mut PgTransaction, report: &Report) -> Result<(), QueryError> {
    if report.seats.is_empty() {
        return Ok(());
    }
    let sql = "insert into serverv2.battle_seats as s (battle_id, seat, player_id, player_name, place, result) \
        select $1, at - 1, id, name, nullif(place, 0), nullif(result, '') \
        from unnest($2::text[], $3::text[], $4::int[], $5::text[]) with ordinality as p (id, name, place, result, at) \
        on conflict (battle_id, seat) do update set place = excluded.place, result = excluded.result \
        where s.place is null";
    let texts = |text: fn(&ReportSeat) -> &str| -> Vec<String> {
        report.seats.iter().map(|seat| text(seat).to_owned()).collect()
    };
    let places = report.seats.iter().map(|seat| seat.standing.map_or(0, |it| i32::from(it.place)));
    let values = [
        (&report.id).into(),
        texts(|seat| &seat.side.player).into(),
        texts(|seat| &seat.side.name).into(),
        places.collect::<Vec<_>>().into(),
        texts(|seat| seat.standing.map_or("", |it| it.score.name())).into(),
    ];
    tx.run(sql, &values).await.map(drop)
}

/// Returns the seats of each of these reports.
pub(super) async fn read(
    tx: &mut PgTransaction,
    ids: Vec<String>,
) -> Result<Vec<Vec<ReportSeat>>, QueryError> {
    let mut all = vec![Vec::new(); ids.len()];
    if ids.is_empty() || !has_battle_seats(tx).await? {
        return Ok(all);
    }
    let sql = "select wanted.at, s.player_id, s.player_name, s.place, s.result \
        from unnest($1::text[]) with ordinality as wanted (id, at) \
        join serverv2.battle_seats s on s.battle_id = wanted.id order by s.seat";
    for row in tx.rows(sql, &[ids.into()]).await? {
        let side = ReportSide { player: row.try_get(1)?, name: row.try_get(2)? };
        let (place, result): (Option<i32>, Option<&str>) = (row.try_get(3)?, row.try_get(4)?);
        let score =
            [Score::Won, Score::Lost, Score::Drew].into_iter().find(|it| result == Some(it.name()));
        let place = place.and_then(|it| u8::try_from(it).ok());
        let standing = place.zip(score).map(|(place, score)| Standing { place, score });
        let seats =
            usize::try_from(row.try_get::<_, i64>(0)? - 1).ok().and_then(|at| all.get_mut(at));
        seats.into_iter().for_each(|seats| seats.push(ReportSeat { side: side.clone(), standing }));
    }
    Ok(all)
}
