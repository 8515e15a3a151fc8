//! Single sign-on with OIDC and LDAP.

use crate::common::Verbatim;

types! {
    /// Start a login at the OIDC provider.
    ///
    /// For browsers: redirects to the provider, with status 302. Errors are pages.
    pub struct StartOidcLogin {
        /// The page of the console to return to, such as `#/configs`.
        pub next: Option<String>,
        /// Ends the login with a code for `/v3/auth/oidc/token` instead of a session. The SHA-256 of a random
        /// verifier, in Base64url without padding.
        pub challenge: Option<String>,
        /// Makes the provider ask for credentials although the browser is signed in there.
        pub prompt: Option<bool>,
    }

    /// Finish a login at the OIDC provider.
    ///
    /// The provider sends the browser here. Starts a session and redirects to the console, or shows a code.
    pub struct FinishOidcLogin {
        pub state: Option<String>,
        pub code: Option<Verbatim>,
        pub error: Option<String>,
        #[serde(rename = "error_description")]
        pub description: Option<String>,
    }

    /// Exchange the code of an OIDC login for a token.
    pub struct RedeemLoginCode { pub code: Verbatim, pub verifier: Verbatim }

    /// List who is logged in through OIDC or LDAP.
    pub struct ListLogins {
        /// Selects one person, by a name or identifier.
        pub username: Option<String>,
    }

    /// The logins of one person under one name.
    pub struct ProviderLogin {
        pub account: String,
        /// The provider's identifier of the person.
        pub id: String,
        /// Other names in the directory.
        pub aliases: Vec<String>,
        /// The last recorded login. Further ones within an hour are not recorded.
        pub at: u64,
        /// When all of them will have expired.
        pub until: u64,
    }

    /// End all logins of a person from OIDC or LDAP.
    ///
    /// Ends those with exactly this name or identifier, and all known logins of the same person.
    pub struct EndLogins {
        /// `oidc:` or `ldap:`, followed by a name or identifier.
        pub username: String,
        /// Returns the known logins that were ended, instead of `ok`.
        pub list: Option<bool>,
    }

    #[serde(untagged)]
    pub enum EndedLogins { Listed(Vec<ProviderLogin>), Confirmed(String) }

    /// Try each step of a login at an identity provider.
    ///
    /// Only an administrator may do so.
    pub struct TestProvider {
        #[schemars(extend("enum" = ["ldap", "oidc"]))]
        pub provider: String,
        /// A name to look up in the directory.
        pub username: Option<String>,
        pub password: Option<Verbatim>,
    }

    pub struct ProviderTest {
        /// Ends with the first step that failed.
        pub steps: Vec<ProviderTestStep>,
    }

    pub struct ProviderTestStep { pub name: String, pub ok: bool, pub detail: String }
}
