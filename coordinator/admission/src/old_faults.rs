//! An update may keep the faults of the stored object. So an invalid one can be paused, and be mended step by step.

use neap_api::validate::Refusal;

/// Moves those of `refusals` to `warnings` that are among `old`. Each old fault excuses only one.
pub(crate) fn excuse(
    refusals: &mut Vec<Refusal>,
    mut old: Vec<Refusal>,
    warnings: &mut Vec<String>,
) {
    refusals.retain(|refusal| {
        let Some(position) = old.iter().position(|known| is_same(known, refusal)) else {
            return true;
        };
        old.swap_remove(position);
        warnings.push(refusal.to_string());
        false
    });
}

/// Ignores the indexes in the field, because a trigger moves when one before it is removed.
fn is_same(old: &Refusal, new: &Refusal) -> bool {
    let field = |refusal: &Refusal| refusal.field.replace(char::is_numeric, "");
    old.message == new.message && old.value == new.value && field(old) == field(new)
}
