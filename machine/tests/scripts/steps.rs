//! Parses the commands about the steps of scripted battles.

use goldenscript::ArgumentConsumer;
use serverv2_machine::{
    Added, AppendStep, Blob, Command, CommitStep, ConfirmStep, Fingerprint, Input, OwnedStep,
    ResumeBattle, Seat, SuspendBattle,
};

use crate::world::{ScriptError, World, number, positional};

impl World {
    /// Parses `confirm ROOM NUMBER [events=N] [A=N] [B=N]`, `step|commit ROOM start|tick|SESSION after=N [bytes=N]`,
    /// `suspend ROOM failed|rebuilding [credit=N]` and `resume ROOM AFTER`.
    pub(crate) fn step_command(
        &mut self,
        name: &str,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<Command, ScriptError> {
        let (room, what) = (self.room(positional(args)?)?, positional(args)?);
        let mut key = |key| args.take_key(key).map(number::<u32>).transpose();
        if name == "suspend" {
            return Ok(SuspendBattle {
                room,
                credit_ms: key("credit")?.unwrap_or(0),
                has_failed: what == "failed",
            }
            .into());
        }
        if name == "resume" {
            return Ok(ResumeBattle { room, after: number(what)? }.into());
        }
        if name == "confirm" {
            let [events, a, b] = [key("events")?, key("A")?, key("B")?].map(|it| it.map(u64::from));
            let fingerprint = Fingerprint { events, views: [a, b].into() };
            return Ok(ConfirmStep { room, number: number(what)?, fingerprint }.into());
        }
        let (session, input) = match what {
            "start" => (None, Input::Start),
            "tick" => (None, Input::Tick),
            _ => {
                let seat = if what.starts_with("ann") { Seat::A } else { Seat::B };
                (Some(self.session(what)?), Input::Select(seat, "go".into()))
            }
        };
        let result = Blob(vec![7; key("bytes")?.unwrap_or(9) as usize].into());
        let after = key("after")?.ok_or("after= is missing")?;
        if name == "commit" {
            let step = OwnedStep { origin: None, fingerprint: Fingerprint::default(), result };
            return Ok(
                CommitStep { session, room, after, input, step, reading: Added::default() }.into()
            );
        }
        Ok(AppendStep { session, room, after, input, result }.into())
    }
}
