package client

// FromCLI is for `forgeyard run` and `forgeyard acquire`, which cannot know what their jobs have started. If such a job
// is interrupted, that blocks a scope with the policy reconcile. Other programs do not pass it.
func FromCLI() Option { return func(o *options) { o.request.FromCli = true } }
