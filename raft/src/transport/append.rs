//! The response to an append request. It omits the log ids that the leader already knows from its request.

use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult};

use crate::types::{LogId, TypeConfig, Vote};

/// A follower's response to an append request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AppendResponse {
    Success,
    /// The follower has stored the entries up to this one.
    PartialSuccess(Option<LogId>),
    /// The follower lacks the entry that precedes those of the request.
    Conflict,
    HigherVote(Vote),
}

/// The log ids that an append request spans. They are equal if it has no entries.
#[derive(Clone, Copy)]
pub(crate) struct AppendRange {
    pub(crate) previous: Option<LogId>,
    pub(crate) last: Option<LogId>,
}

impl AppendRange {
    pub(crate) fn of(request: &AppendEntriesRequest<TypeConfig>) -> Self {
        let previous = request.prev_log_id;
        Self { previous, last: request.entries.last().map(|entry| entry.log_id).or(previous) }
    }

    /// Converts openraft's result on the follower.
    pub(crate) fn response(self, result: &AppendResult<TypeConfig>) -> AppendResponse {
        match *result {
            Ok(matched) if matched == self.last => AppendResponse::Success,
            Ok(matched) => AppendResponse::PartialSuccess(matched),
            Err(AppendError::Conflict { .. }) => AppendResponse::Conflict,
            Err(AppendError::HigherVote(vote)) => AppendResponse::HigherVote(vote),
        }
    }

    /// Converts a response for openraft on the leader. Returns `None` if the request cannot have this response.
    pub(crate) fn result(self, response: AppendResponse) -> Option<AppendResult<TypeConfig>> {
        match response {
            AppendResponse::Success => Some(Ok(self.last)),
            AppendResponse::PartialSuccess(matched) => {
                (self.previous..=self.last).contains(&matched).then_some(Ok(matched))
            }
            AppendResponse::Conflict => {
                self.previous.map(|log_id| Err(AppendError::Conflict { log_id, hint: None }))
            }
            AppendResponse::HigherVote(vote) => Some(Err(AppendError::HigherVote(vote))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(index: u64) -> Option<LogId> {
        Some(LogId::new(Vote::new(1, 1).leader_id, index))
    }

    #[test]
    fn leader_gets_the_result_of_the_follower() {
        let range = AppendRange { previous: at(3), last: at(5) };
        let conflict = AppendError::Conflict { log_id: at(3).unwrap(), hint: None };
        let higher = AppendError::HigherVote(Vote::new(2, 2));
        for result in [Ok(at(5)), Ok(at(4)), Ok(at(3)), Err(conflict), Err(higher)] {
            assert_eq!(range.result(range.response(&result)), Some(result));
        }
    }

    #[test]
    fn impossible_response_does_not_reach_openraft() {
        let range = AppendRange { previous: None, last: at(5) };
        assert_eq!(range.result(AppendResponse::Conflict), None);
        assert_eq!(range.result(AppendResponse::PartialSuccess(at(6))), None);
    }
}
