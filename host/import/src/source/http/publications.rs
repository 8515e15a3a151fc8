//! Publishes and deletes configurations at a server.

use super::Server;
use crate::source::error::Error;
use http::Method;
use muster_core::config::{ConfigKey, Md5};

/// A formal version to publish. Absent text is empty.
#[derive(Clone, Copy, Debug)]
pub struct Publication<'a> {
    /// The content, which must not be cipher text: the server would encrypt it again.
    pub content: &'a str,
    /// The name of its type.
    pub kind: &'a str,
    /// Owning application.
    pub app: &'a str,
    /// Description.
    pub description: &'a str,
    /// Tags, separated by commas.
    pub tags: &'a str,
    /// Nacos's `use`, `effect` and `schema`.
    pub notes: [&'a str; 3],
    /// The MD5 of the content that it replaces. Nacos 2.2 does not check it.
    pub replaces: Option<Md5>,
}

impl Server {
    /// Publishes a configuration, or deletes it if there is no `publication`.
    /// In the default namespace, it writes to each tenant that has it, and a new one to each that is in use.
    ///
    /// # Errors
    /// Returns an error if a request fails or is refused.
    pub async fn write_config(
        &self,
        key: &ConfigKey,
        publication: Option<Publication<'_>>,
    ) -> Result<(), Error> {
        let api = &self.0;
        let mut form = Vec::new();
        let mut replaces = None;
        if let Some(publication) = publication {
            let [usage, effect, schema] = publication.notes;
            form = vec![
                ("content", publication.content),
                ("type", publication.kind),
                ("appName", publication.app),
                ("desc", publication.description),
                (api.pick("config_tags", "configTags"), publication.tags),
                ("use", usage),
                ("effect", effect),
                ("schema", schema),
            ];
            form.retain(|(_, value)| !value.is_empty());
            replaces = publication.replaces.map(|md5| md5.to_string());
        }
        let tenants = api.tenants_to_write(key).await?;
        // Some versions take both tenants for one, so that the second comparison would fail.
        let replaces = replaces.filter(|_| tenants.len() == 1);
        let headers = replaces.as_deref().map(|md5| ("casMd5", md5));
        let method = if publication.is_some() { Method::POST } else { Method::DELETE };
        for tenant in tenants {
            let path = api.pick("/v1/cs/configs", "/v3/admin/cs/config");
            let query = api.key_query(key, tenant);
            let reply = api.session.call(method.clone(), path, &query, &form, headers.as_slice()).await?;
            reply.read(|is_done| (*is_done == true).then_some(()))?;
        }
        Ok(())
    }
}
