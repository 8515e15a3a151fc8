//! The state of everything that the caller may see.

use crate::common::{CodedFinding, MissingMember};
use crate::views::ServiceSummary;
use muster_core::Millis;
use muster_core::cluster::quorum::Quorum;
use muster_core::incidents::Incident as GroupedIncident;
use muster_core::naming::InstanceCause;

types! {
    /// Get the incidents, the problems and totals.
    ///
    /// Open to every caller who may list namespaces. Each part is filtered by the permissions of the caller.
    /// Works without a quorum.
    pub struct GetOverview {
        /// Restricts services and configurations. Default: all namespaces.
        pub namespace_id: Option<String>,
    }

    pub struct Overview {
        pub time: u64,
        /// Worst first; at most 100.
        pub problems: Vec<Problem>,
        /// Including those that are not listed.
        pub problem_count: usize,
        /// Details of the first problem of a service.
        pub incident: Option<Incident>,
        /// Those with a service that is down first, then the largest; at most 20.
        #[serde(default)]
        pub incidents: Vec<GroupedIncident>,
        /// Including those that are not listed.
        #[serde(default)]
        pub incident_count: usize,
        /// Earlier losses are unknown, because all members have started since. Absent after an hour.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub losses_known_since: Option<u64>,
        /// The problems that no incident or flapping explains; worst first, at most 100.
        #[serde(default)]
        pub other_problems: Vec<Problem>,
        /// Including those that are not listed.
        #[serde(default)]
        pub other_problem_count: usize,
        /// Null without the permission to read any service.
        pub services: Option<ServiceTotals>,
        /// Null without the permission to read any configuration.
        pub configs: Option<ConfigTotals>,
        /// Null without the permission to read members.
        pub cluster: Option<ClusterTotals>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub missing_members: Vec<MissingMember>,
    }

    /// List the failures and losses of instances that began together, and the changes before them.
    ///
    /// Considers only the services and changes that the caller may read. Works without a quorum.
    #[derive(Default)]
    pub struct ListIncidents {
        /// Default: all namespaces; with `serviceName`, that service is in `public`.
        pub namespace_id: Option<String>,
        /// The group of `serviceName`. Default: `DEFAULT_GROUP`.
        pub group_name: Option<String>,
        /// Only the incidents and problems of this service.
        pub service_name: Option<String>,
    }

    pub struct IncidentList {
        pub time: u64,
        /// Those with a service that is down first, then the largest; at most 20.
        pub incidents: Vec<GroupedIncident>,
        /// Including those that are not listed.
        pub incident_count: usize,
        /// Earlier losses are unknown, because all members have started since. Absent after an hour.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub losses_known_since: Option<u64>,
        /// The problems of services that no incident covers; worst first, at most 100.
        pub problems: Vec<CodedFinding>,
        /// Including those that are not listed.
        pub problem_count: usize,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub missing_members: Vec<MissingMember>,
    }

    #[derive(Default)]
    pub struct ServiceTotals {
        pub total: usize,
        /// Those in the state `working`.
        pub healthy: usize,
        pub degraded: usize,
        pub down: usize,
        #[serde(default)]
        pub starting: usize,
        #[serde(default)]
        pub unknown: usize,
        pub instances: usize,
        /// Enabled and unhealthy, without standbys.
        pub unhealthy_instances: usize,
        pub disabled_instances: usize,
        /// Lost in the last hour, and not replaced.
        #[serde(default)]
        pub lost_instances: usize,
        /// The healthy services that have neither a problem nor a lost instance.
        #[serde(default)]
        pub untroubled: usize,
        /// The services that have either.
        #[serde(default)]
        pub troubled: usize,
    }

    pub struct ConfigTotals {
        pub total: usize,
        pub stale_listeners: u64,
    }

    pub struct ClusterTotals {
        pub members: usize,
        pub members_up: usize,
        pub leader: Option<String>,
        pub quorum: Quorum,
        /// gRPC clients.
        pub connections: u64,
        pub pushes_per_second: f64,
        /// Of all namespaces; every 30 s for the last 30 minutes, oldest first.
        pub series: Vec<LoadSample>,
    }

    #[derive(Copy)]
    pub struct LoadSample {
        /// A multiple of the step, so that the members' series can be added.
        #[schemars(with = "u64")]
        pub time: Millis,
        pub instances: u64,
        pub connections: u64,
    }

    /// The unhealthy instances of a service, and who depends on it.
    pub struct Incident {
        pub service: ServiceSummary,
        pub protect_threshold: f64,
        pub since: Option<u64>,
        /// Enabled and unhealthy; at most 100.
        pub instances: Vec<IncidentInstance>,
        /// Including those that are not listed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub instance_count: Option<usize>,
        pub subscribers: usize,
        /// Most subscribers first; at most 20.
        pub applications: Vec<IncidentApplication>,
        /// Including those that are not listed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub application_count: Option<usize>,
    }

    pub struct IncidentInstance {
        pub ip: String,
        pub port: u16,
        pub cluster_name: String,
        pub cause: Option<InstanceCause>,
    }

    pub struct IncidentApplication {
        /// Empty if the client reports none.
        pub name: String,
        pub subscribers: usize,
    }

    #[serde(untagged, rename_all_fields = "camelCase")]
    pub enum Problem {
        /// `service-down`: its state is `down`. `service-degraded`: some instances are unhealthy.
        /// `service-protected`: so many that the protection threshold is reached. `service-empty`: it is
        /// idle, but has subscribers. `service-spared`: no instance passes the check of a binding, so its
        /// failures hide none. `batches-skipped`: a check leaves out instances that are registered in a
        /// batch. `service-unverified`: newcomers are listed because their check gives no verdicts.
        /// `service-unchecked`, `service-flapping` and `service-warning`: see its `concerns`.
        /// `service-writable-replicas`: see `passesWritableReplicas`.
        /// `service-unrecorded-primary`: see `lacksPrimaryRecord`.
        /// The other codes are for a service that has a single primary.
        Service {
            #[schemars(with = "String", extend("enum" = codes_about(Subject::Service)))]
            code: ProblemCode,
            severity: Severity,
            since: Option<u64>,
            service: Box<ServiceSummary>,
        },
        Quorum {
            #[schemars(with = "String", extend("enum" = codes_about(Subject::Quorum)))]
            code: ProblemCode,
            severity: Severity,
            since: Option<u64>,
            quorum: Quorum,
        },
        Member {
            #[schemars(with = "String", extend("enum" = codes_about(Subject::Member)))]
            code: ProblemCode,
            severity: Severity,
            since: Option<u64>,
            member: String,
            /// Entries behind (`member-lagging`), free bytes (`disk-low`), commands (`commands-quarantined`)
            /// or consecutive failures (`lookup-failing`).
            value: Option<u64>,
            /// The cause as the member reports it, in English.
            detail: Option<String>,
            /// The remedy, in English.
            advice: String,
        },
        Plugin {
            #[schemars(with = "String", extend("enum" = codes_about(Subject::Plugin)))]
            code: ProblemCode,
            severity: Severity,
            since: Option<u64>,
            plugin: String,
            /// Those that report it; empty for `rollout-paused`.
            members: Vec<String>,
            /// The cause as a member reports it, in English.
            detail: Option<String>,
        },
        /// Listeners that have had outdated content for more than 10 s.
        Config {
            #[schemars(with = "String", extend("enum" = codes_about(Subject::Config)))]
            code: ProblemCode,
            severity: Severity,
            since: Option<u64>,
            namespace_id: String,
            group_name: String,
            data_id: String,
            listeners: u64,
        },
    }
}

codes! {
    pub enum Severity {
        Critical,
        Warning,
    }
}

routes! {
    GetOverview: Get "/v3/admin/muster/overview", Read Namespaces => Overview;
    ListIncidents: Get "/v3/admin/muster/incidents", Read Services => IncidentList;
}

/// A variant of [`Problem`].
#[derive(Clone, Copy, PartialEq)]
enum Subject {
    Service,
    Quorum,
    Member,
    Plugin,
    Config,
}

/// Declares each code with its subject, so that the schema of each variant of [`Problem`] lists only its own.
macro_rules! problem_codes {
    ($($code:ident: $subject:ident,)*) => {
        codes! {
            /// The kinds of problems, worst first within a severity.
            pub enum ProblemCode {
                $($code,)*
                #[serde(other)]
                Unknown,
            }
        }

        fn codes_about(subject: Subject) -> Vec<ProblemCode> {
            let all = [$((ProblemCode::$code, Subject::$subject)),*];
            all.into_iter().filter_map(|(code, about)| (about == subject).then_some(code)).collect()
        }
    };
}

problem_codes! {
    GroupsDiffer: Member,
    NoQuorum: Quorum,
    DataCorrupt: Member,
    DataFileMissing: Member,
    MemberStale: Member,
    WritesFailing: Member,
    MemberListDiffers: Member,
    MemberBehind: Member,
    InstancesDiffer: Member,
    CertificateExpired: Member,
    EncryptionKeyMissing: Member,
    ServiceDown: Service,
    ServiceSpared: Service,
    ServiceProtected: Service,
    MemberDown: Member,
    MemberUnknown: Member,
    MemberUnreachable: Member,
    VotersDiffer: Member,
    ClockDiffers: Member,
    ServiceMultiplePrimaries: Service,
    ServiceNoPrimary: Service,
    ServiceUnchecked: Service,
    ServiceFlapping: Service,
    ServiceDegraded: Service,
    ServiceEmpty: Service,
    ServiceUnverified: Service,
    ServiceWritableReplicas: Service,
    ServiceUnrecordedPrimary: Service,
    MemberNotReady: Member,
    VerdictBacklog: Member,
    CommandsQuarantined: Member,
    DiskLow: Member,
    PluginQuarantined: Plugin,
    PluginFailing: Plugin,
    LookupFailing: Member,
    SiteSilent: Member,
    SiteEmpty: Member,
    ProviderUnavailable: Member,
    GroupAmbiguous: Member,
    MemberLagging: Member,
    MemberNotVoter: Member,
    MemberUnlisted: Member,
    RolloutPaused: Plugin,
    PluginRejected: Member,
    SettingsDiffer: Member,
    PluginsDiffer: Member,
    PluginSkipped: Member,
    PluginFileMissing: Member,
    LastKnownDiffer: Member,
    MemberNotCompared: Member,
    ReloadFailed: Member,
    RestartPending: Member,
    ChecksLate: Member,
    CertificateExpiring: Member,
    SecretsExposed: Member,
    ServiceWarning: Service,
    BatchesSkipped: Service,
    ConfigStale: Config,
}
