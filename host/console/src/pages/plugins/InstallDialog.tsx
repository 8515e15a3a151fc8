import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { call, type Schemas } from '../../api/client';
import { useApi } from '../../api/query';
import { pluginHref } from '../../lib/links';
import { navigate } from '../../lib/router';
import { Dialog } from '../../ui/Dialog';
import { Field } from '../../ui/Field';
import { Notice } from '../../ui/Notice';
import type { Plugin } from './plugin';
import { t } from './text';

const PATIENCE = 120_000;

/** Waits until this member has compiled the version or refused it, and returns its plugin. */
async function verified(sha256: string, manifestSha256: string): Promise<Plugin | undefined> {
  for (const deadline = Date.now() + PATIENCE; Date.now() < deadline;) {
    // A version that was refused before keeps that state for a moment.
    await new Promise((resolve) => setTimeout(resolve, 700));
    const plugins = (await call('get', '/v3/admin/muster/plugins/versions', {})) as Plugin[];
    const plugin = plugins.find(({ versions }) =>
      versions.some((one) => one.sha256 === sha256 && one.manifestSha256 === manifestSha256),
    );
    if (plugin && !['received', 'verified'].includes(plugin.rollout?.stage ?? '')) return plugin;
  }
  return undefined;
}

function SignatureNotice({ policy }: { policy: Schemas['PluginPolicy'] }): JSX.Element {
  const { acceptsUploads, acceptsUnsignedFiles, directory } = policy;
  const copy = directory ? t.copyInstead(directory) : t.noDirectory;
  return (
    <Notice tone="accent">
      <strong>{acceptsUploads ? t.signedOnly : t.noUploads}</strong> {acceptsUnsignedFiles && copy}
    </Notice>
  );
}

export function InstallDialog({ onClose }: { onClose: () => void }): JSX.Element {
  const [refusal, setRefusal] = useState<Plugin['failed']>();
  const [isUploading, setUploading] = useState(false);
  const policy = useApi('/v3/admin/muster/plugins/policy', {}).data;

  async function install(form: FormData): Promise<'keep-open' | undefined> {
    const file = (name: string): File => form.get(name) as File;
    const input = {
      manifest: (await file('manifest').text()) || undefined,
      signature: (await file('signature').text()) || undefined,
      approve: refusal?.approve ?? undefined,
    };
    const upload = { body: file('component'), headers: { 'Content-Type': 'application/wasm' } };
    const { sha256, manifestSha256 } = await call('post', '/v3/admin/muster/plugins/install', input, upload);
    const plugin = await verified(sha256, manifestSha256);
    if (plugin) navigate(pluginHref(plugin.kind, plugin.name));
    const needsApproval = !plugin?.rollout && plugin?.failed?.sha256 === sha256 && plugin.failed.approve;
    setRefusal(needsApproval ? plugin.failed : undefined);
    return needsApproval ? 'keep-open' : undefined;
  }
  function submit(form: FormData): Promise<unknown> {
    setUploading(true);
    return install(form).finally(() => setUploading(false));
  }
  return (
    <Dialog title={t.install} confirm={refusal ? t.approve : t.install} onSubmit={submit} onClose={onClose}>
      <p class="secondary">{t.installText}</p>
      {policy && !policy.acceptsUnsignedUploads && <SignatureNotice policy={policy} />}
      <Field label={t.component} name="component" type="file" accept=".wasm" required />
      <Field label={t.manifest} name="manifest" type="file" accept=".toml" hint={t.manifestHint} />
      <Field label={t.signature} name="signature" type="file" accept=".sig" hint={t.signatureHint} />
      {refusal && (
        <Notice tone="warning">
          <strong>{t.asksForMore}</strong> {refusal.message}
        </Notice>
      )}
      <p role="status" class="muted">
        {isUploading && t.uploading}
      </p>
    </Dialog>
  );
}
