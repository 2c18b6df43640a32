//! Translates groups of consumers. Kong has separate consumer groups and ACL groups, and Weir has one kind. If both use a name,
//! the consumer group is renamed.

use crate::input::Record;
use crate::model::{Entity, Model, Plugin, may_bar};

/// Weir's name of the group at `group`, which limits are for.
pub(crate) fn limited(model: &Model<'_>, group: usize) -> String {
    let name = model.groups[group].name;
    if listed(model).contains(&name) {
        format!("{name}-limits")
    } else {
        name.to_owned()
    }
}

/// All groups that the consumer at `consumer` is in, wherever the file says so.
pub(crate) fn of_consumer(model: &Model<'_>, consumer: usize) -> Vec<String> {
    let limited = memberships(model, consumer)
        .into_iter()
        .map(|group| limited(model, group));
    let mut groups: Vec<String> = limited.collect();
    let record = &model.consumers[consumer].record;
    let own = record.records("acls");
    let beside = beside(&model.acls, &model.consumers[consumer]);
    let listed = own.iter().chain(beside).filter_map(|acl| {
        acl.pass_over(&["consumer"]);
        let group = acl.text("group");
        acl.finish();
        group
    });
    groups.extend(listed.map(sendable));
    groups.sort_unstable();
    groups.dedup();
    groups
}

/// The places of the groups that limits are for, of those that the consumer at `consumer` is in.
pub(crate) fn memberships(model: &Model<'_>, consumer: usize) -> Vec<usize> {
    let entity = &model.consumers[consumer];
    let named = entity.record.references("groups");
    let exported = beside(&model.memberships, entity);
    let exported: Vec<_> = exported
        .filter_map(|one| one.reference("consumer_group"))
        .collect();
    let is_in = |at: &usize| {
        let group = &model.groups[*at];
        let members = group.record.references("consumers");
        named.iter().chain(&exported).any(|name| group.is(name)) || members.iter().any(|name| entity.is(name))
    };
    (0..model.groups.len()).filter(is_in).collect()
}

/// The names of all groups, those without consumers among them.
pub(crate) fn declared(model: &Model<'_>) -> Vec<String> {
    let limited = (0..model.groups.len()).map(|group| limited(model, group));
    let mut all: Vec<String> = limited.chain(listed(model).into_iter().map(sendable)).collect();
    all.sort_unstable();
    all.dedup();
    all
}

/// The name of a group of `acl`, which tells names apart by spaces at their ends. No header field can have these.
pub(crate) fn sendable(name: &str) -> String {
    let inner = name.trim();
    let begins = name.len() - name.trim_start().len();
    let ends = name.len() - begins - inner.len();
    format!("{}{inner}{}", "_".repeat(begins), "_".repeat(ends))
}

/// All names that `acl` knows groups by.
fn listed<'a>(model: &Model<'a>) -> Vec<&'a str> {
    let of_consumers = model
        .consumers
        .iter()
        .flat_map(|consumer| consumer.record.records("acls"));
    let mut names: Vec<_> = of_consumers.filter_map(|acl| acl.text("group")).collect();
    names.extend(model.acls.iter().filter_map(|acl| acl.text("group")));
    let plugins = model.plugins.iter().filter(|plugin| plugin.kind == "acl");
    let lists = plugins.flat_map(Plugin::access_lists);
    names.extend(lists.flat_map(|(_, groups)| groups));
    names
}

/// Those of `records` that stand beside their `consumer`.
pub(crate) fn beside<'r, 'a>(
    records: &'r [Record<'a>],
    consumer: &'r Entity<'a>,
) -> impl Iterator<Item = &'r Record<'a>> {
    let is_of = |record: &&Record<'a>| record.reference("consumer").is_some_and(|of| consumer.is(of));
    records.iter().filter(is_of)
}

/// A plugin for this consumer, or a group of its, that may keep it out.
pub(crate) fn barrier<'m, 'a>(model: &'m Model<'a>, consumer: usize) -> Option<&'m Plugin<'a>> {
    let groups = memberships(model, consumer);
    model.plugins.iter().find(|plugin| {
        let of_group = plugin.scope.group.is_some_and(|group| groups.contains(&group));
        (plugin.scope.consumer == Some(consumer) || of_group) && may_bar(plugin)
    })
}
