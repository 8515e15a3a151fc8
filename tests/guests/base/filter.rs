//! Shared scaffolding for test push filters.

#![allow(dead_code, unused_imports, reason = "each guest uses a part of it")]

wit_bindgen::generate!({ path: "../../wit/since_v0.1.8", world: "muster:plugin/push-filter" });

pub use exports::muster::plugin::filter::{Selection, Service};
pub use muster::plugin::{
    candidates::{Subscriber, View},
    host,
    types::{Descriptor, Fault, Kind, Problem, Setting},
};

pub type Settings = Vec<(String, String)>;

pub trait Behaviour {
    fn select(subscriber: &Subscriber, instances: &View, settings: Settings) -> Result<Selection, Fault>;
}

pub fn describe() -> Descriptor {
    let what = Setting {
        key: "what".into(),
        kind: Kind::Text,
        required: false,
        default: None,
        summary: String::new(),
    };
    let secret = Setting { key: "secret-zone".into(), kind: Kind::Secret, ..what.clone() };
    Descriptor {
        name: "guest".into(),
        version: "1.0.0".into(),
        summary: "misbehaves".into(),
        settings: vec![what, secret],
    }
}

pub fn what(settings: &Settings) -> &str {
    settings.iter().find(|(key, _)| key == "what").map_or("", |(_, value)| value)
}

#[macro_export]
macro_rules! guest {
    ($behaviour:ty) => {
        struct Component;
        impl $crate::base::exports::muster::plugin::about::Guest for Component {
            fn describe() -> $crate::base::Descriptor {
                $crate::base::describe()
            }
            fn validate(_: $crate::base::Settings) -> Vec<$crate::base::Problem> {
                Vec::new()
            }
        }
        impl $crate::base::exports::muster::plugin::filter::Guest for Component {
            fn select(
                _: $crate::base::Service,
                subscriber: &$crate::base::Subscriber,
                instances: &$crate::base::View,
                settings: $crate::base::Settings,
            ) -> Result<$crate::base::Selection, $crate::base::Fault> {
                <$behaviour as $crate::base::Behaviour>::select(subscriber, instances, settings)
            }
        }
        $crate::base::export!(Component with_types_in $crate::base);
    };
}
