//! Selects the requests of a canary Ingress, by header, cookie or weight.

use crate::route_model::{Action, Backend, Match, Rule, ValueMatch};

/// The settings that select the requests of a canary Ingress.
pub(crate) struct Canary {
    /// The header and cookie conditions, in order of precedence.
    pub(crate) conditions: Vec<CanaryCondition>,
    pub(crate) weight: u32,
    pub(crate) weight_total: u32,
}

pub(crate) struct CanaryCondition {
    pub(crate) header: String,
    pub(crate) value: ValueMatch,
    pub(crate) selects_canary: bool,
}

impl Canary {
    pub(crate) fn has_conditions(&self) -> bool {
        !self.conditions.is_empty()
    }

    pub(crate) fn has_weight(&self) -> bool {
        self.weight > 0
    }

    /// Returns the rules that select the canary `backend` or the main backend by header or cookie. They keep the filters of
    /// `main`.
    pub(crate) fn conditional_rules(&self, main: &Rule, backend: &Backend) -> Vec<Rule> {
        let rule = |(index, condition): (usize, &CanaryCondition)| {
            let matches = main.matches.iter().map(|one| Match {
                headers: [(condition.header.clone(), condition.value.clone())].into(),
                ..one.clone()
            });
            let mut action = main.action.clone();
            if condition.selects_canary {
                action.backends = vec![backend.clone()];
            }
            let label = format!("{}-canary-{index}", main.label);
            Rule::new(label, matches.collect(), action)
        };
        self.conditions.iter().enumerate().map(rule).collect()
    }

    /// Adds the canary `backend` to `main`, and splits the requests between the two by weight.
    pub(crate) fn split_by_weight(&self, main: &mut Action, backend: Backend) {
        if let Some(first) = main.backends.first_mut().filter(|_| self.weight > 0) {
            first.weight = self.weight_total - self.weight;
            main.backends.push(Backend {
                weight: self.weight,
                ..backend
            });
        }
    }
}
