package plan_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/text/textfile"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/azure"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/buildkite"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/github"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/gitlab"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/jenkins"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
)

func FuzzGitHub(f *testing.F)    { fuzz(f, plan.GitHub, "file", github.Read) }
func FuzzBuildkite(f *testing.F) { fuzz(f, plan.Buildkite, "file", buildkite.Read) }
func FuzzJenkins(f *testing.F)   { fuzz(f, plan.Jenkins, "file", jenkins.Read) }
func FuzzResources(f *testing.F) { fuzz(f, plan.Jenkins, "file.yaml", jenkins.Read) }

func FuzzGitLab(f *testing.F) {
	fuzz(f, plan.GitLab, "file", func(p *plan.Plan, files []plan.File) error { return gitlab.Read(p, files, nil) })
}

func FuzzAzure(f *testing.F) {
	fuzz(f, plan.Azure, "file", func(p *plan.Plan, files []plan.File) error { return azure.Read(p, files, nil) })
}

// fuzz demands an error that names the file, or a valid policy with steps that their system can read.
func fuzz(f *testing.F, system plan.System, name string, read func(*plan.Plan, []plan.File) error) {
	examples, err := filepath.Glob("../testdata/*/" + string(system) + "/*[el]") // Jenkinsfiles and YAML
	require.NoError(f, err)
	require.NotEmpty(f, examples)
	for _, path := range examples {
		text, err := os.ReadFile(path)
		require.NoError(f, err)
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		text, err := textfile.Text(raw)
		if err != nil {
			return
		}
		p := &plan.Plan{System: system, Tenant: "acme", Wait: time.Hour, KeepFor: time.Hour}
		if err := read(p, []plan.File{{Name: name, Text: text}}); err != nil {
			require.True(t, strings.HasPrefix(err.Error(), name+":"), err.Error())
			return
		}
		r, err := p.Result()
		if err != nil {
			return
		}
		requireValidPolicy(t, r)
		requireOrdinalsAndGiveBacks(t, r)
		for _, s := range r.Steps {
			require.NotRegexp(t, "[`'\\\\\n;&|<>]", s.Command)
			require.Equal(t, strings.Count(s.Command, "$("), strings.Count(s.Command, "$(forgeyard convert scope "))
			if system != plan.Jenkins {
				require.NoError(t, yaml.Unmarshal([]byte(s.Text), new(any)), s.Text)
			}
		}
	})
}

var lineageFlag = regexp.MustCompile(`--lineage "[^"]+"`)

// lineageOf returns the flag --lineage in a part of the command of s, with the values of its variables.
func lineageOf(s plan.Step, part string) string {
	flag := lineageFlag.FindString(part)
	for _, e := range s.Env {
		flag = strings.Replace(flag, `"$`+e.Name+`"`, e.Value, 1)
	}
	return flag
}

func requireOrdinalsAndGiveBacks(t *testing.T, r plan.Result) {
	t.Helper()
	for _, s := range r.Steps {
		for _, run := range strings.Split(s.Command, "forgeyard run ")[1:] {
			require.True(t, strings.Contains(run, "--mode queue ") || strings.Contains(run, "--ordinal "), s.Command)
			if strings.Contains(run, " --keep-for 1h ") {
				require.True(t, slices.ContainsFunc(r.Steps, func(last plan.Step) bool {
					return strings.HasPrefix(last.Command, "forgeyard give-back ") && lineageOf(last, last.Command) == lineageOf(s, run)
				}), s.Command)
			}
		}
	}
}

func requireValidPolicy(t *testing.T, r plan.Result) {
	t.Helper()
	text, err := r.YAML()
	require.NoError(t, err)
	var printed map[string]plan.Policy
	require.NoError(t, yaml.Unmarshal([]byte(text), &printed), text)
	require.Equal(t, map[string]plan.Policy{"policy": r.Policy}, printed)
	config := policy.DefaultConfig()
	for _, rule := range r.Policy.Rules {
		config.Rules = append(config.Rules, policy.Rule{Match: rule.Match, Requirement: rule.Requirement, Capacity: rule.Capacity, Mode: rule.Mode, QueueLimit: rule.QueueLimit})
	}
	require.NoError(t, config.Validate())
}
