# The JSON form of the services: method and path of each call. Paths below /v1/concurrency/ are
# the authority's and go into openapi.json; the others are the sidecar's and go into local.openapi.json.
type: google.api.Service
config_version: 3
http:
  rules:
    - selector: forgeyard.concurrency.v1.ConcurrencyService.GetStatus
      get: "/v1/concurrency/status"
    - selector: forgeyard.concurrency.v1.DoctorService.RunChecks
      get: "/v1/concurrency/doctor"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.ListLeases
      get: "/v1/concurrency/leases"
    - selector: forgeyard.concurrency.v1.DeviceService.ListDevices
      get: "/v1/concurrency/devices"
    - selector: forgeyard.concurrency.v1.ScopeService.ListScopes
      get: "/v1/concurrency/scopes"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.ListNodes
      get: "/v1/concurrency/nodes"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.ListEffects
      get: "/v1/concurrency/effects"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.ExplainScope
      get: "/v1/concurrency/explain"
      additional_bindings:
        - get: "/v1/concurrency/scopes/{scope}"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.Preview
      get: "/v1/concurrency/preview"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.ListWaiters
      get: "/v1/concurrency/waiters"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.ForceRelease
      post: "/v1/concurrency/force-release"
      body: "*"
      additional_bindings:
        - post: "/v1/concurrency/scopes/{scope}/force-release"
          body: "*"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.LowerOrdinal
      post: "/v1/concurrency/lower-ordinal"
      body: "*"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.ListBlocked
      get: "/v1/concurrency/blocked"
    - selector: forgeyard.concurrency.v1.BlockedService.ReopenScopes
      post: "/v1/concurrency/reopen"
      body: "*"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.GetEvidence
      get: "/v1/concurrency/evidence"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.ReconcileScope
      post: "/v1/concurrency/reconcile"
      body: "*"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.ResolveScope
      post: "/v1/concurrency/resolve"
      body: "*"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.CreateJoinToken
      post: "/v1/concurrency/join-tokens"
      body: "*"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.ListJoinTokens
      get: "/v1/concurrency/join-tokens"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.ListAudit
      get: "/v1/concurrency/audit"
    - selector: forgeyard.concurrency.v1.AuditService.VerifyAudit
      get: "/v1/concurrency/audit/verify"
    - selector: forgeyard.concurrency.v1.RequestService.Explain
      get: "/v1/concurrency/requests/{id}"
    - selector: forgeyard.concurrency.v1.RequestService.Prioritize
      post: "/v1/concurrency/requests/{id}/prioritize"
      body: "*"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.RevokeJoinToken
      post: "/v1/concurrency/join-tokens/revoke"
      body: "*"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.RevokeNode
      post: "/v1/concurrency/nodes/revoke"
      body: "*"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.RestoreNode
      post: "/v1/concurrency/nodes/restore"
      body: "*"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.RemoveNode
      post: "/v1/concurrency/nodes/remove"
      body: "*"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.ListReservations
      get: "/v1/concurrency/reservations"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.CreateReservation
      post: "/v1/concurrency/reservations"
      body: "*"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.RenewReservation
      post: "/v1/concurrency/reservations/renew"
      body: "*"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.ReleaseReservation
      post: "/v1/concurrency/reservations/release"
      body: "*"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.ListIdempotency
      get: "/v1/concurrency/idempotency"
    - selector: forgeyard.concurrency.v1.ConcurrencyService.ResolveIdempotency
      post: "/v1/concurrency/idempotency/resolve"
      body: "*"
    - selector: forgeyard.concurrency.v1.SiteService.ListSites
      get: "/v1/concurrency/sites"
    - selector: forgeyard.concurrency.v1.SiteService.AddSite
      post: "/v1/concurrency/sites/add"
      body: "*"
    - selector: forgeyard.concurrency.v1.SiteService.JoinSite
      post: "/v1/concurrency/sites/join"
      body: "*"
    - selector: forgeyard.concurrency.v1.SiteService.RemoveSite
      post: "/v1/concurrency/sites/remove"
      body: "*"
    - selector: forgeyard.concurrency.v1.SiteService.ListDomains
      get: "/v1/concurrency/domains"
    - selector: forgeyard.concurrency.v1.SiteService.GetDomain
      get: "/v1/concurrency/domains/covering"
    - selector: forgeyard.concurrency.v1.SiteService.ListDomainWarnings
      get: "/v1/concurrency/domains/warnings"
    - selector: forgeyard.concurrency.v1.SiteService.ListOverlap
      get: "/v1/concurrency/domains/overlap"
    - selector: forgeyard.concurrency.v1.SiteService.HandOver
      post: "/v1/concurrency/domains/handover"
      body: "*"
    - selector: forgeyard.concurrency.v1.SiteService.CancelHandover
      post: "/v1/concurrency/domains/handover/cancel"
      body: "*"
    - selector: forgeyard.concurrency.v1.SiteService.NameStandby
      post: "/v1/concurrency/domains/standby"
      body: "*"
    - selector: forgeyard.concurrency.v1.SiteService.DismissStandby
      post: "/v1/concurrency/domains/standby/dismiss"
      body: "*"
    - selector: forgeyard.concurrency.v1.SiteService.TakeOver
      post: "/v1/concurrency/domains/take-over"
      body: "*"
    - selector: forgeyard.concurrency.v1.SiteService.OpenDomains
      post: "/v1/concurrency/domains/open"
      body: "*"
    - selector: forgeyard.concurrency.v1.SiteService.WriteQuestion
      post: "/v1/concurrency/domains/ask"
      body: "*"
    - selector: forgeyard.concurrency.v1.SiteService.AnswerQuestion
      post: "/v1/concurrency/domains/answer"
      body: "*"
    - selector: forgeyard.concurrency.v1.SiteService.LearnAnswer
      post: "/v1/concurrency/domains/learn"
      body: "*"
    - selector: forgeyard.concurrency.v1.LocalService.Acquire
      post: "/v1/acquire"
      body: "*"
    - selector: forgeyard.concurrency.v1.LocalService.Hold
      post: "/v1/hold"
      body: "*"
    - selector: forgeyard.concurrency.v1.LocalService.Release
      post: "/v1/release"
      body: "*"
    - selector: forgeyard.concurrency.v1.HoldService.Claim
      post: "/v1/claim"
      body: "*"
    - selector: forgeyard.concurrency.v1.KeepAliveService.KeepAlive
      post: "/v1/keep-alive"
      body: "*"
    - selector: forgeyard.concurrency.v1.HoldService.GiveBack
      post: "/v1/give-back"
      body: "*"
    - selector: forgeyard.concurrency.v1.HoldService.Detach
      post: "/v1/detach"
      body: "*"
    - selector: forgeyard.concurrency.v1.HeldDeviceService.TakeOffline
      post: "/v1/offline"
      body: "*"
    - selector: forgeyard.concurrency.v1.CancelService.ReportCancel
      post: "/v1/report-cancel"
      body: "*"
    - selector: forgeyard.concurrency.v1.LocalService.Settle
      post: "/v1/settle"
      body: "*"
    - selector: forgeyard.concurrency.v1.LocalService.Status
      get: "/v1/status"
    - selector: forgeyard.concurrency.v1.LocalService.Watch
      get: "/v1/watch"
    - selector: forgeyard.concurrency.v1.LocalService.Effects
      get: "/v1/effects"
    - selector: forgeyard.concurrency.v1.LocalService.BeginEffect
      post: "/v1/effects/begin"
      body: "*"
    - selector: forgeyard.concurrency.v1.LocalService.FinishEffect
      post: "/v1/effects/finish"
      body: "*"
    - selector: forgeyard.concurrency.v1.LocalService.BeginKey
      post: "/v1/keys/begin"
      body: "*"
    - selector: forgeyard.concurrency.v1.LocalService.CompleteKey
      post: "/v1/keys/complete"
      body: "*"
    - selector: forgeyard.concurrency.v1.LocalService.InspectKey
      post: "/v1/keys/inspect"
      body: "*"
    - selector: forgeyard.concurrency.v1.LocalService.Evidence
      get: "/v1/evidence"
    - selector: forgeyard.concurrency.v1.LocalService.Resolve
      post: "/v1/resolve"
      body: "*"
    - selector: forgeyard.concurrency.v1.LocalService.WatchBlocked
      get: "/v1/blocked"
