//! Declares routes and their types.

/// Derives the traits of requests and responses for each item, with keys in camel case.
macro_rules! types {
    ($($item:item)*) => {$(
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
        #[serde(rename_all = "camelCase")]
        $item
    )*};
}

/// Derives the traits of enums without data, with values in kebab case.
macro_rules! codes {
    ($($item:item)*) => {$(
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
        #[serde(rename_all = "kebab-case")]
        $item
    )*};
}

/// Implements `Route` for each type, and lists them in the module's `ROUTES`.
macro_rules! routes {
    ($(
        $route:ident: $method:ident $path:literal, $access:ident $($kind:ident)? => $response:ty
        $(, input = $input:expr)? $(, output = $output:expr)?;
    )*) => {
        $(impl $crate::Route for $route {
            const METHOD: $crate::Method = $crate::Method::$method;
            const PATH: &'static str = $path;
            const ACCESS: muster_core::access::AccessRequirement = requirement!($access $($kind)?);
            $(const INPUT: $crate::Input = $input;)?
            $(const OUTPUT: $crate::Output = $output;)?
            type Response = $response;
        })*

        pub(crate) const ROUTES: &[$crate::openapi::Describe] = &[$($crate::openapi::describe::<$route>),*];
    };
}

macro_rules! requirement {
    ($level:ident) => {
        muster_core::access::AccessRequirement::$level
    };
    ($action:ident $kind:ident) => {
        muster_core::access::AccessRequirement::Permission(
            muster_core::access::Action::$action,
            muster_core::access::ResourceKind::$kind,
        )
    };
}
