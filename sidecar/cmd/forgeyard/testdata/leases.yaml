leases:
    - alive: true
      ends_in: null
      expires_in: 12.300s
      lease:
        accounted: false
        acquired_at: "2026-01-02T15:04:05Z"
        claim_by: null
        confirm: false
        end_detail: ""
        end_reason: ""
        ended_at: null
        ended_by: ""
        epoch: "18446744073709551615"
        exclusive: true
        holder:
            id: web-42
            kind: deployment
        id: 01JF8Z6M000000000000000001
        labels: {}
        lineage: ""
        marks: {}
        max_remaining: null
        max_until: null
        node: node-b
        origin: null
        planned_end: null
        purpose: hold
        scope: acme/environment:prod
        session: 01JF8Z6M00000000000SESSION
        shared: false
        slots:
            - 0
        state: live
        supersede_remaining: null
        superseded_by: ""
        superseded_by_holder: null
        unknown_effects: 0
        unsettled: false
next_page_token: ""
total: 1
