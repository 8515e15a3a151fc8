// During an upgrade, a load balancer may pass a request to a member of 0.6.0, which knows no incidents.
import type { Schemas } from '../../api/client';

type Overview = Schemas['Overview'];

export function lacksIncidents(overview: Partial<Overview>): boolean {
  return !overview.incidents;
}

/** Derives the fields that such a member omits from those that it sends. */
export function withAllFields(overview: Overview): Overview {
  if (!lacksIncidents(overview)) return overview;
  const { problems, problemCount, services } = overview;
  return {
    ...overview,
    incidents: [],
    incidentCount: 0,
    otherProblems: problems,
    otherProblemCount: problemCount,
    services: services && {
      ...services,
      lostInstances: 0,
      untroubled: services.healthy,
      troubled: services.degraded + services.down,
    },
  };
}
