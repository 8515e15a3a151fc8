//! Selects the instances in the subscriber's zone if one of them is healthy, and otherwise all. The test may
//! select a defect by patching the component. The variant `mutant` takes it from the metadata `mutate` of an instance.

#![cfg(target_family = "wasm")]
#[path = "../base/filter.rs"]
mod base;
use base::*;

struct Guest;

/// The defect's name follows `wrong=`, padded with spaces. An unknown name gives another correct version.
static WAY: [u8; 22] = *b"wrong=honest          ";

impl Behaviour for Guest {
    fn select(who: &Subscriber, among: &View, settings: Settings) -> Result<Selection, Fault> {
        // `black_box` prevents constant folding, so the patched bytes are read.
        let way = String::from_utf8_lossy(&std::hint::black_box(&WAY)[6..]).trim().to_owned();
        let (column, states) = (among.metadata("zone"), among.states());
        assert!(way != "traps-if-empty" || !states.is_empty(), "no instances");
        let fixed = settings.into_iter().find(|(key, _)| key == "secret-zone").map(|(_, zone)| zone);
        let Some(zone) = fixed.or_else(|| who.label("zone")) else { return Ok(Selection::All) };
        assert!(zone != "trap", "an unknown zone");
        let code = column.values.iter().position(|value| *value == zone).map(|at| at as u32 + 1);
        let is_selected =
            |index: &u32| (Some(column.codes[*index as usize]) == code) != (way == "other-zone");
        let mut selected: Vec<u32> = (0..states.len() as u32).filter(is_selected).collect();
        if way == "only-one" {
            selected.truncate(1);
        }
        let mutations = if way == "mutant" { among.metadata("mutate").values } else { Vec::new() };
        match mutations.first().map_or("", String::as_str) {
            "one-less" => drop(selected.pop()),
            "other" => {
                selected = (0..states.len() as u32).filter(|index| !selected.contains(index)).collect()
            }
            "all" => return Ok(Selection::All),
            "none" => return Ok(Selection::Only(Vec::new())),
            "invalid" => return Ok(Selection::Only(vec![u32::MAX])),
            "trap" => panic!("told to"),
            "fault" => return Err(Fault::Internal("told to".into())),
            _ => {}
        }
        let is_usable =
            selected.iter().any(|index| states[*index as usize] & 1 == 1 || way == "counts-unhealthy");
        let keeps_empty = way == "no-fallback" && selected.is_empty();
        Ok(if is_usable || keeps_empty { Selection::Only(selected) } else { Selection::All })
    }
}

guest!(Guest);
