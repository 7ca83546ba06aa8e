next_page_token: ""
reservations:
    - cause: ""
      end_detail: ""
      ended_at: null
      ended_by: ""
      except: []
      expires_at: "2026-01-02T15:50:05Z"
      hard: true
      id: 01JF8Z6M0000000000000000R4
      kind: units
      lease: ""
      note: ""
      "on": acme/device:board-1
      owner: nightly run
      starts_at: "2026-01-02T15:30:05Z"
      state: pending
      units: 1
      why: release tests
    - cause: ""
      end_detail: ""
      ended_at: null
      ended_by: ""
      except: []
      expires_at: "2026-01-02T15:59:05Z"
      hard: false
      id: 01JF8Z6M0000000000000000R3
      kind: freeze
      lease: ""
      note: ""
      "on": acme/environment:prod-*
      owner: person:op2
      starts_at: "2026-01-02T15:01:05Z"
      state: active
      units: 0
      why: no deployments until Monday
    - cause: unhealthy
      end_detail: ""
      ended_at: null
      ended_by: ""
      except: []
      expires_at: null
      hard: false
      id: 01JF8Z6M0000000000000000R2
      kind: drain
      lease: ""
      note: ""
      "on": acme/device:board-2
      owner: person:ann
      starts_at: "2026-01-02T15:02:05Z"
      state: active
      units: 0
      why: no console since noon
    - cause: ""
      end_detail: ""
      ended_at: "2026-01-02T15:03:05Z"
      ended_by: ""
      except: []
      expires_at: "2026-01-02T15:09:05Z"
      hard: false
      id: 01JF8Z6M0000000000000000R1
      kind: units
      lease: 01JF8Z6M000000000000000001
      note: ""
      "on": acme/device:board-3
      owner: run 7
      starts_at: "2026-01-02T15:01:05Z"
      state: consumed
      units: 1
      why: ""
    - cause: ""
      end_detail: not needed
      ended_at: "2026-01-02T15:01:05Z"
      ended_by: person:ann
      except: []
      expires_at: "2026-01-02T15:09:05Z"
      hard: false
      id: 01JF8Z6M0000000000000000R0
      kind: units
      lease: ""
      note: ""
      "on": acme/device:board-3
      owner: run 6
      starts_at: "2026-01-02T15:00:05Z"
      state: released
      units: 1
      why: ""
total: 5
