import type { Schemas } from '../../../api/client';
import { dotted } from '../../../lib/format';
import { common } from '../../../ui/text';
import { filled, storedValues } from '../check/checkTypes';
import { t as checkText } from '../check/text';
import { t } from './text';

/** Describes a scope, without its namespace and its kind of instances. */
export function scopeText({ group, service, cluster, match }: Schemas['BindingScope']): string {
  return dotted(
    service === '*' ? t.allServices : service,
    group !== '*' && `${common.group} ${group}`,
    cluster !== '*' && `${checkText.cluster} ${cluster}`,
    ...Object.entries(match).map((pair) => pair.join('=')),
  );
}

export function checkerText({ healthChecker, readiness, protectThreshold }: Schemas['CheckDefinition']): string {
  const settings = Object.entries(filled(storedValues(healthChecker))).map((pair) => pair.join('='));
  // The node adds this default of Nacos to every HTTP check.
  const checker = [healthChecker.type, ...settings.filter((text) => text !== 'expectedResponseCode=200')].join(' ');
  return dotted(checker, !!readiness && t.withReadiness, !!protectThreshold && `${t.threshold} ${protectThreshold}`);
}
