//! Logins, users, roles, API keys and the audit log.

mod audit;
mod keys;
mod providers;
mod session;
mod status;
mod users;

pub use audit::*;
pub use keys::*;
pub use providers::*;
pub use session::*;
pub use status::*;
pub use users::*;

use crate::Output;
use crate::common::Page;

routes! {
    GetSession: Get "/v3/auth/session", Public => Session;
    StartSession: Post "/v3/auth/session", Public => Session;
    EndSession: Delete "/v3/auth/session", Public => EndedSession;
    LogIn: Post "/v3/auth/user/login", Public => LoginToken, output = Output::Json;
    StartOidcLogin: Get "/v3/auth/oidc/login", Public => (), output = Output::Stream("text/html");
    FinishOidcLogin: Get "/v3/auth/oidc/callback", Public => (), output = Output::Stream("text/html");
    RedeemLoginCode: Post "/v3/auth/oidc/token", Public => LoginToken, output = Output::Json;
    BootstrapAdministrator: Post "/v3/auth/user/admin", Public => Option<FirstAdministrator>;
    CreateUser: Post "/v3/auth/user", Write Users => String;
    SetPassword: Put "/v3/auth/user", Authenticated => String;
    DeleteUser: Delete "/v3/auth/user", Write Users => String;
    ListUsers: Get "/v3/auth/user/list", Read Users => Page<UserName>;
    SearchUsers: Get "/v3/auth/user/search", Read Users => Vec<String>;
    AssignRole: Post "/v3/auth/role", Write Users => String;
    UnassignRole: Delete "/v3/auth/role", Write Users => String;
    ListRoles: Get "/v3/auth/role/list", Read Users => Page<RoleAssignment>;
    SearchRoles: Get "/v3/auth/role/search", Read Users => Vec<String>;
    HasPermission: Get "/v3/auth/permission", Read Users => bool;
    GrantPermission: Post "/v3/auth/permission", Write Users => String;
    RevokePermission: Delete "/v3/auth/permission", Write Users => String;
    ListPermissions: Get "/v3/auth/permission/list", Read Users => Page<RolePermission>;
    PromoteUser: Post "/v3/admin/muster/access/administrator", Write Users => String;
    DemoteUser: Delete "/v3/admin/muster/access/administrator", Write Users => String;
    ListLogins: Get "/v3/admin/muster/access/logins", Read Users => Vec<ProviderLogin>;
    EndLogins: Post "/v3/admin/muster/access/logout", Write Users => EndedLogins;
    TestProvider: Post "/v3/admin/muster/access/test", Write Users => ProviderTest;
    GetCaller: Get "/v3/admin/muster/access/me", Authenticated => Caller;
    CheckAccess: Get "/v3/admin/muster/access/check", Read Users => AccessDecision;
    ListRequirements: Get "/v3/admin/muster/access/rights", Public => Vec<RouteRequirement>;
    GetCredentialFiles: Get "/v3/admin/muster/access/file", Public => CredentialFiles;
    ListKeys: Get "/v3/admin/muster/access/keys", Read Users => Vec<ApiKey>;
    CreateKey: Post "/v3/admin/muster/access/key", Write Users => CreatedKey;
    DeleteKey: Delete "/v3/admin/muster/access/key", Write Users => String;
    ListAuditEntries: Get "/v3/admin/muster/audit", Read Audit => Vec<AuditEntry>;
}
