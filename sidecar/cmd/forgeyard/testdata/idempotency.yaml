next_page_token: ""
records:
    - attempt: 01JF8Z6M0000000000000000A1
      begun_at: "2026-01-02T15:01:05Z"
      digest: ""
      ended_at: null
      exit_code: 0
      keep_until: null
      late_at: "2026-01-02T15:09:05Z"
      late_exit_code: 0
      late_ref: web-42
      late_state: succeeded
      name:
        key: build-7
        operation: deploy
        subject: acme/environment:prod
        tenant: acme
      node: node-a
      ref: ""
      rerun: false
      resolved_at: null
      resolved_by: ""
      seen: ""
      semantic_operation_id: sha256:7df33de4edf4991264b3fed76896579697b43017d77dbd2437df3e5567cfcb36
      state: unknown
total: 1
