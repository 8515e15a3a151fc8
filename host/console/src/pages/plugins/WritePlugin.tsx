import { Code } from 'lucide-preact';
import type { JSX } from 'preact';
import { CopyField } from '../../ui/Copy';
import { Help } from '../../ui/Help';
import { ManualLocation } from '../../ui/Manual';
import { Summary } from '../../ui/Summary';
import { t } from './text';

export function WritePlugin(): JSX.Element {
  return (
    <Help label={t.write} icon={Code} variant="button">
      <p>{t.writeScript}</p>
      <p>{t.writeProject}</p>
      <CopyField text="rustup target add wasm32-wasip2" />
      <CopyField text="muster plugin new ping --kind health-check" />
      <CopyField text="cd ping && muster plugin build" />
      <p>
        <Summary text={t.writeInstall} />
      </p>
      <ManualLocation page="pluginTutorial" />
    </Help>
  );
}
