package main

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"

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
	Inputs map[string]yaml.Node
}

// input is an entry of spec:inputs. One without a default is required.
type input struct {
	Type    string
	Default yaml.Node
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
	for name, own := range pipeline.Jobs {
		all[name] = mergeKeys(all[name], own)
	}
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
			Inputs map[string]input
		}
	}
	if err := documents.Decode(&header); err != nil {
		return nil, err
	}
	inputs, err := resolveInputs(header.Spec.Inputs, included.Inputs)
	if err != nil {
		return nil, err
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

func resolveInputs(spec map[string]input, given map[string]yaml.Node) (map[string]yaml.Node, error) {
	for name := range given {
		if _, isKnown := spec[name]; !isKnown {
			return nil, fmt.Errorf("unknown input %q", name)
		}
	}
	values := map[string]yaml.Node{}
	for name, declared := range spec {
		value, isGiven := given[name]
		if !isGiven {
			value = declared.Default
		}
		if value.IsZero() {
			return nil, fmt.Errorf("input %q is required", name)
		}
		isArray := value.Kind == yaml.SequenceNode
		if isArray != (declared.Type == "array") {
			return nil, fmt.Errorf("input %q has the wrong type", name)
		}
		values[name] = value
	}
	return values, nil
}

// insertInputs keeps an array that is a whole value, as GitLab does. It does not search the inputs themselves.
func insertInputs(node *yaml.Node, inputs map[string]yaml.Node) {
	findInput := func(block string) yaml.Node { return inputs[inputPattern.FindStringSubmatch(block)[1]] }
	isOneBlock := node.Value != "" && inputPattern.FindString(node.Value) == node.Value
	if isOneBlock && findInput(node.Value).Kind == yaml.SequenceNode {
		*node = findInput(node.Value)
		return
	}
	node.Value = inputPattern.ReplaceAllStringFunc(node.Value, func(block string) string { return findInput(block).Value })
	for _, child := range node.Content {
		insertInputs(child, inputs)
	}
}

// mergeKeys joins the variables of two definitions. Each other key of the second replaces that of the first.
func mergeKeys(first, second definition) definition {
	merged := definition{}
	maps.Copy(merged, first)
	maps.Copy(merged, second)
	merged["variables"] = yaml.Node{Kind: yaml.MappingNode, Content: slices.Concat(first["variables"].Content, second["variables"].Content)}
	return merged
}

func (all definitions) resolveJob(name string) (job, error) {
	own, exists := all[name]
	if !exists {
		return job{}, fmt.Errorf("the pipeline has no job %q", name)
	}
	merged := mergeKeys(all[own["extends"].Value], own)
	variables := map[string]string{}
	for pair := range slices.Chunk(merged["variables"].Content, 2) {
		variables[pair[0].Value] = pair[1].Value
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
