//! The admin API: every route below `/v3/admin` and `/v3/auth` is a type that implements [`Route`].
//!
//! The node's handlers, the CLI, the OpenAPI document and the console's types all use these types. Doc
//! comments become descriptions in the document.
#![expect(missing_docs, reason = "a field is documented only if its name does not explain it")]

#[macro_use]
mod macros;

pub mod access;
pub mod batch;
pub mod codes;
pub mod common;
pub mod configs;
pub mod events;
pub mod explain;
pub mod form;
pub mod headers;
pub mod import;
pub mod import_items;
pub mod lookup;
pub mod members;
pub mod migration;
pub mod namespaces;
pub mod naming;
pub mod openapi;
pub mod overview;
pub mod plugins;
pub mod reasons;
#[cfg(test)]
mod reference;
mod route;
pub mod signature;
pub mod site_gaps;
pub mod sites;
pub mod views;

pub use route::{Input, Method, Output, Route};

/// The routes, by their tag in the OpenAPI document.
const FAMILIES: &[(&str, &[openapi::Describe])] = &[
    ("Overview", overview::ROUTES),
    ("Members", members::ROUTES),
    ("Member lookup", lookup::ROUTES),
    ("Namespaces", namespaces::ROUTES),
    ("Services", naming::ROUTES),
    ("Services", batch::ROUTES),
    ("Cluster-wide views", views::ROUTES),
    ("Sites", sites::ROUTES),
    ("Sites", site_gaps::ROUTES),
    ("Explanations", explain::ROUTES),
    ("Configurations", configs::ROUTES),
    ("Events", events::ROUTES),
    ("Plugins", plugins::ROUTES),
    ("Access", access::ROUTES),
    ("Import", import::ROUTES),
    ("Migration", migration::ROUTES),
];
