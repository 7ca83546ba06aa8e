package main

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"regexp"

	"go.yaml.in/yaml/v3"
)

// job is what the server sends to a runner.
type job struct {
	variables   map[string]string
	script      []string // begins with before_script, because both share one shell
	afterScript []string
}

// definition has the keys of a job as its file has them.
type definition map[string]yaml.Node

// definitions has the jobs of a pipeline by their names.
type definitions map[string]definition

type include struct {
	Local  string
	Inputs map[string]string
}

var inputPattern = regexp.MustCompile(`\$\[\[ *inputs\.([\w-]+) *\]\]`)

// loadJob resolves include, extends and !reference.
func loadJob(path, name string) (job, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return job{}, err
	}
	var pipeline struct {
		Include []include
		Jobs    map[string]definition `yaml:",inline"`
	}
	if err := yaml.Unmarshal(text, &pipeline); err != nil {
		return job{}, fmt.Errorf("read %s: %w", path, err)
	}
	all := definitions{}
	for _, included := range pipeline.Include {
		jobs, err := loadComponent(included)
		if err != nil {
			return job{}, fmt.Errorf("include %s: %w", included.Local, err)
		}
		maps.Copy(all, jobs)
	}
	maps.Copy(all, pipeline.Jobs)
	return all.resolveJob(name)
}

// loadComponent returns the jobs of a file, with the inputs in their places.
func loadComponent(included include) (definitions, error) {
	text, err := os.ReadFile(included.Local)
	if err != nil {
		return nil, err
	}
	documents := yaml.NewDecoder(bytes.NewReader(text))
	var header struct {
		Spec struct {
			Inputs map[string]struct{ Default string }
		}
	}
	if err := documents.Decode(&header); err != nil {
		return nil, err
	}
	inputs := map[string]string{}
	for name, input := range header.Spec.Inputs {
		inputs[name] = input.Default
	}
	for name, value := range included.Inputs {
		if _, isKnown := inputs[name]; !isKnown {
			return nil, fmt.Errorf("unknown input %q", name)
		}
		inputs[name] = value
	}

	var body yaml.Node
	if err := documents.Decode(&body); err != nil {
		return nil, err
	}
	insertInputs(&body, inputs)
	var jobs definitions
	err = body.Decode(&jobs)
	return jobs, err
}

func insertInputs(node *yaml.Node, inputs map[string]string) {
	node.Value = inputPattern.ReplaceAllStringFunc(node.Value, func(match string) string {
		return inputs[inputPattern.FindStringSubmatch(match)[1]]
	})
	for _, child := range node.Content {
		insertInputs(child, inputs)
	}
}

// resolveJob merges the variables with those of the extended job. Each other key replaces that of the extended job.
func (all definitions) resolveJob(name string) (job, error) {
	own, exists := all[name]
	if !exists {
		return job{}, fmt.Errorf("the pipeline has no job %q", name)
	}
	merged := definition{}
	variables := map[string]string{}
	for _, keys := range []definition{all[own["extends"].Value], own} {
		maps.Copy(merged, keys)
		if node, exists := keys["variables"]; exists {
			if err := node.Decode(&variables); err != nil {
				return job{}, fmt.Errorf("read variables: %w", err)
			}
		}
	}
	return job{
		variables:   variables,
		script:      append(all.listCommands(merged["before_script"]), all.listCommands(merged["script"])...),
		afterScript: all.listCommands(merged["after_script"]),
	}, nil
}

func (all definitions) listCommands(node yaml.Node) (commands []string) {
	if node.Tag == "!reference" {
		name := node.Content[0].Value
		key := node.Content[1].Value
		return all.listCommands(all[name][key])
	}
	if node.Kind == yaml.ScalarNode {
		return []string{node.Value}
	}
	for _, item := range node.Content {
		commands = append(commands, all.listCommands(*item)...)
	}
	return commands
}
