//! Which consumers may call a route.

use weir_rules::Who;

use super::directory::{Caller, Directory};

/// The consumers that may.
#[derive(Debug, Default)]
pub struct Access {
    allow: Option<Callers>,
    deny: Option<Callers>,
}

/// Some consumers and groups. A look is a search, however many there are.
#[derive(Debug)]
pub struct Callers {
    /// Places in the directory, in rising order.
    consumers: Box<[usize]>,
    groups: Box<[usize]>,
}

impl Access {
    /// That of those who are named in `allow`, or of all if nobody is, but for those in `deny`.
    #[must_use]
    pub fn new(allow: &[Who], deny: &[Who], directory: &Directory) -> Self {
        let named = |all: &[Who]| (!all.is_empty()).then(|| Callers::new(all, directory));
        Self {
            allow: named(allow),
            deny: named(deny),
        }
    }

    /// Whether `caller` may.
    #[must_use]
    pub fn admits(&self, caller: &Caller<'_>) -> bool {
        let has = |callers: &Callers| callers.has(caller);
        self.allow.as_ref().is_none_or(has) && !self.deny.as_ref().is_some_and(has)
    }
}

impl Callers {
    /// The consumers and groups among those who are `named`.
    #[must_use]
    pub fn new(named: &[Who], directory: &Directory) -> Self {
        let places = |place: &dyn Fn(&Who) -> Option<usize>| {
            let mut places: Vec<usize> = named.iter().filter_map(place).collect();
            places.sort_unstable();
            places.into_boxed_slice()
        };
        Self {
            consumers: places(&|who| match who {
                Who::Consumer(name) => directory.consumer(name),
                _ => None,
            }),
            groups: places(&|who| match who {
                Who::Group(name) => directory.group(name),
                _ => None,
            }),
        }
    }

    /// Whether `caller` is one of them.
    #[must_use]
    pub fn has(&self, caller: &Caller<'_>) -> bool {
        let mut groups = caller.consumer.groups.iter();
        self.consumers.binary_search(&caller.consumer.place).is_ok()
            || groups.any(|group| self.groups.binary_search(group).is_ok())
    }
}
