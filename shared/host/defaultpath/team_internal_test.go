package defaultpath

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPlaces_ChooseOneInstallation(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	dev := filepath.Join(home, ".local/state/forgeyard/dev")
	devConfig := filepath.Join(dev, OperatorFile)
	teamConfig := filepath.Join(home, UserConfig)
	link := filepath.Join(home, ".local/state/forgeyard/sidecar.sock")
	require.NoError(t, os.MkdirAll(dev, 0o700))
	require.NoError(t, os.Symlink(DevSocket(dev), link))
	elsewhere := filepath.Join(t.TempDir(), "sidecar.sock") // of a dev sidecar with --data-dir
	require.NoError(t, os.Symlink(filepath.Join(dev, AddressesFile), filepath.Join(filepath.Dir(elsewhere), AddressesFile)))
	const joinToken = "/etc/forgeyard/join.token"

	for name, c := range map[string]struct{ file, variable, socket, config string }{
		"dev alone":             {socket: link, config: devConfig},
		"installed package":     {file: "/etc/forgeyard/sidecar.yaml", socket: link, config: devConfig},
		"stopped unit":          {file: joinToken},
		"pod":                   {file: StatusSocket, socket: StatusSocket},
		"laptop":                {file: teamConfig, config: teamConfig},
		"machine of authority":  {file: SystemConfig, config: SystemConfig},
		"named file of a team":  {variable: ConfigVariable + "=/team.yaml", config: "/team.yaml"},
		"named file of dev":     {variable: ConfigVariable + "=" + devConfig, socket: link, config: devConfig},
		"named team sidecar":    {variable: SocketVariable + "=/team.sock", socket: "/team.sock"},
		"no sidecar was found":  {variable: SocketVariable + "=" + UnitSocket, socket: UnitSocket, config: devConfig},
		"dev in another place":  {variable: SocketVariable + "=" + elsewhere, socket: elsewhere, config: devConfig},
		"unit, dev is named":    {file: joinToken, variable: SocketVariable + "=" + DevSocket(dev), socket: DevSocket(dev), config: devConfig},
		"laptop, link is named": {file: teamConfig, variable: SocketVariable + "=" + link, socket: link, config: devConfig},
	} {
		p := on([]string{"HOME=" + home, c.variable}, link, devConfig, filepath.Join(dev, AddressesFile), c.file)
		require.Equal(t, c.socket, p.Socket(""), name)
		require.Equal(t, c.config, p.OperatorConfig(), name)
	}
}

func TestPublish_LinksNoDevSidecarBesideATeam(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	link := filepath.Join(home, ".local/state/forgeyard/sidecar.sock")
	p := on([]string{"HOME=" + home}, "/etc/forgeyard/join.token", "/trial/"+AddressesFile, link)

	withdraw, err := p.Publish(DevSocket("/trial"))
	require.NoError(t, err)
	require.False(t, mayFileExist(link))
	require.NoError(t, withdraw())

	_, err = p.Publish("/own/data/sidecar.sock")
	require.NoError(t, err)
	require.True(t, mayFileExist(link))
	require.Equal(t, link, p.Socket(""), "a sidecar that is not of dev is still found")
}
