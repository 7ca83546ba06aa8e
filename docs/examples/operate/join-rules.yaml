# authority.yaml
# Join rules for GitHub Actions and GitLab. See docs/operate/nodes.md.
join:
  - issuer: https://token.actions.githubusercontent.com
    audience: forgeyard
    claims: {repository_id: "4711", ref: refs/heads/main, event_name: push}
    tenants: [acme]
    nodes: [github-*]
  - issuer: https://gitlab.com
    audience: forgeyard
    claims: {project_id: "815", ref_type: branch, ref: main, ref_protected: "true", pipeline_source: push}
    tenants: [acme]
    nodes: [job-*]
    node_from_claims: job-{job_id}
