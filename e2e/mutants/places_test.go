package mutants_test

// placeGuards keep a command from using an installation that its user did not mean.
func placeGuards() []mutant {
	const (
		paths  = "shared/host/defaultpath/paths.go"
		choice = "./shared/host/defaultpath -run=TestPlaces_ChooseOneInstallation"
	)
	return []mutant{
		{"a dev sidecar does not stand in for a team", paths, " && !p.isHiddenDevSocket(path)", "", choice},
		{"a dev authority does not stand in for a team", paths, "p.hasTeam() && !isDevNamed", "false && !isDevNamed", choice},
		{"a dev authority does not speak for a team's sidecar", paths, "if p.namesTeamSidecar() ||", "if false ||", choice},
		{"a dev sidecar is not linked beside a team", "shared/host/defaultpath/publish.go", "if p.isHiddenDevSocket(socket) {", "if false {",
			"./shared/host/defaultpath -run=TestPublish_LinksNoDevSidecar"},
	}
}
